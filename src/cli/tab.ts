/** The program that the scripts of `compasso completion` run on Tab, with the words typed so far. */
import { loadEntries } from './bundle.ts'

await (await loadEntries()).printCompletions(process.argv.slice(2))
