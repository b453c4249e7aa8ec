/** `./compasso`: runs a command, or opens the prompt if there is none. */
import { runCommand } from './run.ts'
import { endOnClosedOutput, endOnSignals } from './terminal/signals.ts'

const words = process.argv.slice(2)
endOnClosedOutput()
if (words.length === 0 && process.stdin.isTTY && process.stdout.isTTY) {
  const { openPrompt } = await import('./prompt/prompt.ts')
  await openPrompt()
} else {
  // `start` and `node` shut down in order when they are interrupted; every other command ends at once.
  if (words[0] !== 'start' && words[0] !== 'node') endOnSignals()
  await runCommand(words)
}
