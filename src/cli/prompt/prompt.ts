/** `./compasso` without a command: a prompt that takes the same commands, with history and completion. */

import { join } from 'node:path'
import type { AsyncCompleter, CompleterResult } from 'node:readline'
import { version } from '../../platform/base/version.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { defaultUser, interrupt } from '../cluster/session.ts'
import { complete } from '../complete.ts'
import { EXIT } from '../failure.ts'
import { commandOverview, createProgram } from '../program.ts'
import { runCommand } from '../run.ts'
import { fitTable } from '../terminal/fit.ts'
import { handOver } from '../terminal/hand-over.ts'
import { openLines } from '../terminal/lines.ts'
import { print } from '../terminal/output.ts'
import { isWatching } from '../terminal/watch.ts'
import { HISTORY_LINES, readHistory, remember } from './history.ts'
import { argumentsOf, protect, splitLine } from './words.ts'

/**
 * These commands only send a few requests, so they run in this process and answer at once. Any other command gets a process
 * of its own, which Ctrl-C can end at any point.
 */
const QUICK: ReadonlySet<string> = new Set([
  ...['publish', 'message', 'channels', 'channel', 'users', 'who', 'login', 'history'],
  ...['catalog', 'play', 'plays', 'hits', 'playlist'],
  ...['call', 'status', 'clocks', 'help', 'version'],
])
const MAIN = join(import.meta.dirname, '..', 'main.js')

export async function openPrompt(): Promise<void> {
  print(`Compasso ${version()}. Tab completes, help lists the commands, Ctrl-D leaves.`)
  const completer: AsyncCompleter = (line, done) => void completeLine(line).then((result) => done(null, result), done)
  const { editor, read, discard } = openLines({
    completer,
    history: readHistory().reverse(),
    historySize: HISTORY_LINES,
  })
  editor.on('SIGINT', () => (editor.line === '' ? editor.close() : discard()))
  process.on('SIGINT', () => {
    print('')
    interrupt()
  })
  for (;;) {
    const line = await read(`${escapeControls(defaultUser())}@compasso> `)
    if (line === null) print('')
    if (line === null || line === 'exit' || line === 'quit') break
    const words = argumentsOf(withoutProgram(line))
    if (words.length === 0) continue
    remember(line)
    // While a command runs, the terminal is as a shell would leave it: the command may read it, and Ctrl-C is a signal.
    process.stdin.pause().setRawMode(false)
    await run(words)
    process.stdin.setRawMode(true).resume()
  }
  process.exit(EXIT.ok)
}

/** Hints and examples begin with `./compasso`, and people paste them. */
const withoutProgram = (line: string): string =>
  line.replace(/^\s*(npx\s+|docker compose exec \S+ |\S*\/)?compasso(\s+|$)/, '')

async function run(words: readonly string[]): Promise<void> {
  if (words.join(' ') === 'help')
    return print(
      [...fitTable(commandOverview()), 'help COMMAND explains one of them, help all each in a line.'].join('\n'),
    )
  if (QUICK.has(words[0]!) && !isWatching(words)) return runCommand(words)
  const user = words[0] === 'menu' ? ['--user', defaultUser()] : []
  await handOver(process.execPath, [MAIN, words[0]!, ...user, ...words.slice(1)])
}

async function completeLine(text: string): Promise<CompleterResult> {
  const line = withoutProgram(text)
  const parts = splitLine(line)
  const { word, typed } = parts.at(-1)?.end === line.length ? parts.pop()! : { word: '', typed: '' }
  const before = parts.map((part) => part.word)
  const offer = await complete(await createProgram(before[0]), [...before, word])
  const words =
    offer === 'files'
      ? []
      : offer.map((one) => (one.startsWith(word) ? typed + protect(one.slice(word.length)) : protect(one)))
  const isFinished = words.length === 1 && !words[0]!.endsWith('=')
  return [isFinished ? [`${words[0]} `] : words, typed]
}
