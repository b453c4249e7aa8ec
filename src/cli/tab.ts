/**
 * The program that the scripts of `compasso completion` run on Tab, with the words typed so far. It prints one word on each
 * line, or exits with FILES if the shell should complete a path.
 */
import { FILES } from './commands/completion.ts'
import { complete } from './complete.ts'
import { createProgram } from './program.ts'
import { print } from './terminal/output.ts'

const words = process.argv.slice(2)
const offer = await complete(await createProgram(words.length > 1 ? words[0] : undefined), words)
if (offer === 'files') process.exitCode = FILES
else for (const word of offer) print(word)
