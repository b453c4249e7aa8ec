/** Reads the lines that a person types, for the prompt and the menu. Lines that are typed ahead or pasted are kept. */
import { createInterface, type Interface, type ReadLineOptions } from 'node:readline'
import { PassThrough } from 'node:stream'
import { hasReplacedBytes, NOT_UTF8 } from '../../platform/text/replaced.ts'
import { linesOfInput } from './input.ts'
import { say } from './output.ts'

export type Lines = {
  readonly editor: Interface
  /** Shows a prompt and waits for a line. @returns null at the end of the input (Ctrl-D) */
  read(prompt: string): Promise<string | null>
  /** Drops what has been typed, and enters an empty line. */
  discard(): void
}

export function openLines(options: Partial<ReadLineOptions> = {}): Lines {
  const isTyped = process.stdin.isTTY === true
  const terminal = isTyped && process.stdout.isTTY === true
  // The editor would garble a file that is not UTF-8, so it gets only what is typed.
  const input = isTyped ? process.stdin : new PassThrough()
  const editor = createInterface({ input, output: process.stdout, terminal, ...options })
  const lines = isTyped ? editor[Symbol.asyncIterator]() : linesOfInput()
  let isOpen = true
  editor.on('close', () => {
    isOpen = false
    if (!isTyped) process.stdin.destroy()
  })
  // By itself, the editor would stop only this process. npx would go on waiting, and the shell would never get the terminal.
  editor.on('SIGTSTP', () => {
    process.stdin.setRawMode(false)
    process.kill(0, 'SIGTSTP')
    process.stdin.setRawMode(true)
    editor.prompt(true)
  })
  const read = async (prompt: string): Promise<string | null> => {
    if (terminal && isOpen) {
      editor.setPrompt(prompt)
      editor.prompt(true)
    } else process.stdout.write(`${prompt.trimEnd()}\n`)
    const { done, value } = await lines.next()
    if (done === true) return null
    if (!isTyped || !hasReplacedBytes(value)) return value.trim()
    say(`that line ${NOT_UTF8}`)
    return read(prompt)
  }
  return {
    editor,
    read,
    discard() {
      for (const name of ['e', 'u']) editor.write(null, { ctrl: true, name })
      editor.write(null, { name: 'return' })
    },
  }
}
