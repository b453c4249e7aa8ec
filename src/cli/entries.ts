/** What the programs `main.ts` and `tab.ts` do. They load this file through `bundle.ts`. */
import { createProgram } from './program.ts'
import { runCommand } from './run.ts'
import { print } from './terminal/output.ts'
import { endOnClosedOutput, endOnSignals } from './terminal/signals.ts'

/** Runs a command, or opens the prompt if there is none. */
export async function runCommandLine(words: readonly string[]): Promise<void> {
  endOnClosedOutput()
  if (words.length === 0 && process.stdin.isTTY && process.stdout.isTTY)
    return (await import('./prompt/prompt.ts')).openPrompt()
  // `start` and `node` shut down in order when they are interrupted; every other command ends at once.
  if (words[0] !== 'start' && words[0] !== 'node') endOnSignals()
  await runCommand(words)
}

/** Prints one word on each line, or exits with FILES if the shell should complete a path. */
export async function printCompletions(words: readonly string[]): Promise<void> {
  const { complete } = await import('./complete.ts')
  const offer = await complete(await createProgram(words.length > 1 ? words[0] : undefined), words)
  if (offer === 'files') process.exitCode = (await import('./commands/completion.ts')).FILES
  else for (const word of offer) print(word)
}

/** Loads what most commands load. The build stores the code that V8 has compiled for that. */
export async function warmUp(): Promise<void> {
  await Promise.all([createProgram(), import('../client/client.ts')])
}
