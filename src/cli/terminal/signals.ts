/** Ends a command at once after Ctrl-C, or when the program that reads its output ends. Restores the terminal and removes partial files. */
import { rmSync } from 'node:fs'
import { EXIT } from '../cluster/failure.ts'

const SHOW_CURSOR = '\u001b[?25h'
/** Exit codes as shells report them: 128 + the signal's number. */
const CODES = { SIGINT: EXIT.interrupted, SIGTERM: 143, SIGHUP: 129 } as const

/** From now on, these signals end the process and restore the terminal. */
export function endOnSignals(): void {
  for (const [signal, code] of Object.entries(CODES)) process.on(signal, () => cleanUpAndLeave(code))
}

let cleanUp: (() => Promise<void>) | null = null

/** Sets work that must be finished even if the command is interrupted. It may be called more than once. */
export function beforeLeaving(work: () => Promise<void>): void {
  cleanUp = work
}

function cleanUpAndLeave(code: number): void {
  if (cleanUp === null) leave(code)
  void cleanUp().finally(() => leave(code))
}

const leftovers = new Set<string>()

/** Removes an incomplete file if the command is interrupted. @returns a function to call when the file is complete */
export function onLeave(path: string): () => void {
  leftovers.add(path)
  return () => leftovers.delete(path)
}

/** Ends the process, removes incomplete files and restores the terminal: echo, line mode and cursor. */
export function leave(code: number): never {
  restoreTerminal()
  for (const path of leftovers) rmSync(path, { force: true })
  process.exit(code)
}

/** Undoes what a prompt may have changed. */
function restoreTerminal(): void {
  if (process.stdin.isTTY && process.stdin.isRaw) process.stdin.setRawMode(false)
  if (process.stderr.isTTY) process.stderr.write(SHOW_CURSOR)
}

/** Ends the process quietly if the program that reads its output ends (`compasso … | head`), and with an error if a write fails. */
export function endOnClosedOutput(): void {
  for (const stream of [process.stdout, process.stderr])
    stream.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'EPIPE') return cleanUpAndLeave(EXIT.ok)
      if (stream === process.stdout)
        process.stderr.write(`compasso: the output could not be written: ${error.message}\n`)
      cleanUpAndLeave(EXIT.failed)
    })
}
