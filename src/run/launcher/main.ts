/** `npm start`: runs a whole cluster on one machine. */
import { Command } from 'commander'
import { addStart, INVALID } from './start.ts'

const program = new Command('npm start --')
  .showSuggestionAfterError(false)
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : INVALID))
await addStart(program).parseAsync()
