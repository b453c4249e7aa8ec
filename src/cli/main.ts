/** `./compasso`: runs a command, or opens the prompt if there is none. */
import { loadEntries } from './bundle.ts'

const words = process.argv.slice(2)
await (await loadEntries(words[0])).runCommandLine(words)
