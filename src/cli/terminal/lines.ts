/** Reads the lines that a person types, for the prompt and the menu. Lines that are typed ahead or pasted are kept. */
import { createInterface, type Interface, type ReadLineOptions } from 'node:readline'

export type Lines = {
  readonly editor: Interface
  /** Shows a prompt and waits for a line. @returns null at the end of the input (Ctrl-D) */
  read(prompt: string): Promise<string | null>
  /** Drops what has been typed, and enters an empty line. */
  discard(): void
}

export function openLines(options: Partial<ReadLineOptions> = {}): Lines {
  const terminal = process.stdin.isTTY === true && process.stdout.isTTY === true
  const editor = createInterface({ input: process.stdin, output: process.stdout, terminal, ...options })
  const lines = editor[Symbol.asyncIterator]()
  let isOpen = true
  editor.on('close', () => {
    isOpen = false
  })
  // By itself, the editor would stop only this process. npx would go on waiting, and the shell would never get the terminal.
  editor.on('SIGTSTP', () => {
    process.stdin.setRawMode(false)
    process.kill(0, 'SIGTSTP')
    process.stdin.setRawMode(true)
    editor.prompt(true)
  })
  return {
    editor,
    async read(prompt) {
      if (terminal && isOpen) {
        editor.setPrompt(prompt)
        editor.prompt(true)
      } else process.stdout.write(`${prompt.trimEnd()}\n`)
      const { done, value } = await lines.next()
      return done === true ? null : value.trim()
    },
    discard() {
      for (const name of ['e', 'u']) editor.write(null, { ctrl: true, name })
      editor.write(null, { name: 'return' })
    },
  }
}
