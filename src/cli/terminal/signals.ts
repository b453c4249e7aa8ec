/** Ends a command at once after Ctrl-C, or when the program that reads its output ends. Restores the terminal and removes partial files. */
import { closeSync, rmSync } from 'node:fs'
import { isatty } from 'node:tty'
import { EXIT } from '../failure.ts'
import { say } from './output.ts'

const SHOW_CURSOR = '\u001b[?25h'
/** Exit codes as shells report them: 128 + the signal's number. */
const CODES = { SIGINT: EXIT.interrupted, SIGTERM: 143, SIGHUP: 129 } as const
/** Signals within this time count as one, because npm passes on a Ctrl-C that the terminal has sent here too. */
const SAME_SIGNAL_MS = 500

/** From now on, these signals end the process and restore the terminal. */
export function endOnSignals(): void {
  for (const [signal, code] of Object.entries(CODES)) process.on(signal, () => cleanUpAndLeave(code))
  // At its exit, Node aborts if it cannot restore a terminal that has been closed.
  const terminals = [0, 1, 2].filter(isatty)
  process.on('exit', () => {
    for (const stream of terminals) if (!isatty(stream)) closeSync(stream)
  })
}

/** Lets the process go on after SIGHUP if it has no terminal. Node undoes what `nohup` has set, but for the streams. */
export function surviveHangUp(): void {
  // Only the `nohup` of Linux also replaces standard input.
  const streams = process.platform === 'linux' ? [0, 1, 2] : [1, 2]
  if (process.platform === 'win32' || streams.some(isatty)) return
  const earlier = process.listeners('SIGHUP')
  process.on('SIGHUP', () => say('SIGHUP is ignored without a terminal; SIGTERM stops this process'))
  for (const listener of earlier) process.off('SIGHUP', listener)
}

let cleanUp: { work(): Promise<void>; onSecondSignal: (() => void) | undefined } | null = null
let isLeaving = false
let firstAskedAt: number | undefined

/**
 * Sets work that must be finished even if the command is interrupted.
 * @param onSecondSignal called for a second SIGINT or SIGTERM
 */
export function beforeLeaving(work: () => Promise<void>, onSecondSignal?: () => void): void {
  cleanUp = { work, onSecondSignal }
}

function cleanUpAndLeave(code: number): void {
  if (cleanUp === null) leave(code)
  if (code === CODES.SIGINT || code === CODES.SIGTERM) {
    firstAskedAt ??= performance.now()
    if (performance.now() - firstAskedAt > SAME_SIGNAL_MS) cleanUp.onSecondSignal?.()
  }
  if (isLeaving) return
  isLeaving = true
  void cleanUp.work().finally(() => leave(code))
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
