/** The requirements that every command must meet. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { Command } from 'commander'
import { explainGuess, OTHER_WORDS } from '../../../src/cli/guesses.ts'
import { commandNames, createProgram, fullHelp, shortHelp } from '../../../src/cli/program.ts'

const program = await createProgram()

function helpOf(command: Command): string {
  let text = ''
  command.configureOutput({
    writeOut: (piece) => {
      text += piece
    },
  })
  command.outputHelp()
  return text
}
const below = (command: Command): Command[] => [command, ...command.commands.flatMap(below)]
const pathOf = (command: Command): string =>
  command.parent === null ? '' : `${pathOf(command.parent)} ${command.name()}`.trim()

/** Those that print no data, or have a form of their own for programs. */
const NO_JSON = new Set([
  'listener',
  '',
  'start',
  'node',
  'menu',
  'salvage',
  'serve',
  'work',
  'progress',
  'queue',
  'schedule',
  'queue delete',
  'completion',
  'logs',
  'logs export',
  'playlist',
  'keys',
  'amqp',
  'reset',
  'new-log',
])

test('every command has a description and examples of its own', () => {
  for (const command of below(program)) {
    const help = helpOf(command)
    assert.notEqual(command.description(), '')
    const own = pathOf(command) === 'start' ? 'npm start' : `./compasso ${pathOf(command)}`.trim()
    assert.ok(
      help.slice(help.indexOf('Examples:')).includes(own) || pathOf(command) === 'completion',
      `${pathOf(command)}: ${help}`,
    )
  }
})

test('every command that prints data can also print it for programs', () => {
  for (const command of below(program))
    assert.equal(
      command.options.some(({ long }) => long === '--json'),
      !NO_JSON.has(pathOf(command)),
      pathOf(command),
    )
})

test('a command is the same whether it is loaded alone or with all others', async () => {
  for (const command of program.commands) {
    const alone = (await createProgram(command.name())).commands.find((one) => one.name() === command.name())
    assert.equal(helpOf(alone!), helpOf(command))
  }
  assert.equal((await createProgram('tail')).commands.length, 1)
  assert.equal((await createProgram('nonsense')).commands.length, program.commands.length)
})

test('the help fits a screen of 80 × 24 with room to spare, and names every command', () => {
  const help = shortHelp(80)
  assert.equal(helpOf(program), shortHelp())
  assert.ok(help.split('\n').length <= 22, help)
  assert.doesNotMatch(help, /.{81}/)
  const words = help.slice(0, help.indexOf('Examples:')).split(/\s+/)
  for (const command of program.commands) {
    assert.ok(words.includes(command.name()), command.name())
    assert.match(fullHelp(program), new RegExp(`^  ${command.name()} `, 'm'))
  }
  assert.match(fullHelp(program), /Exit codes:/)
})

test('every file that adds a command is in the list of commands', async () => {
  const folder = join(import.meta.dirname, '..', '..', '..', 'src', 'cli', 'commands')
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) =>
    /^(?:course[\\/])?(?:([\w-]+)[\\/]\1|[\w-]+)\.js$/.test(path),
  )
  const added = new Set<string>(['start', 'node', 'help'])
  for (const path of paths)
    for (const [name, add] of Object.entries(await import(pathToFileURL(join(folder, path)).href))) {
      if (!/^add[A-Z]/.test(name)) continue
      const empty = new Command()
      // `addTop` also takes the functions of `hits`, which it needs only when it runs.
      ;(add as (program: Command, hits: object) => void)(empty, {})
      for (const command of empty.commands) added.add(command.name())
    }
  assert.deepEqual([...added].sort(), commandNames().sort())
})

test('commonly tried words lead to the right command or to advice', () => {
  const expected: [line: string, answer: RegExp][] = [
    ['export all.csv', /Did you mean logs export\?/],
    ['help export', /Did you mean logs export\?/],
    ['Status', /Did you mean status\?/],
    ['subscribe choro', /Did you mean tail\?/],
    ['monitoring', /Did you mean monitoring-token\?/],
    ['stop', /Ctrl-C.*docker compose down/],
    ['restart --help', /docker compose restart/],
    ['delete', /erase removes a message, a channel or a user/],
    ['channel delete choro', /erase removes a message, a channel or a user/],
    ['channel choro --delete', /erase removes a message, a channel or a user/],
    ['logs', /docker compose logs -f.*logs export/],
    ['logs -f server', /docker compose logs -f/],
    ['nonsense', /^unknown command 'nonsense' — /],
  ]
  for (const [line, answer] of expected) assert.match(explainGuess(line.split(' ')) ?? '', answer, line)
  for (const line of [
    'version',
    'help',
    '--version',
    'logs export',
    'logs --help',
    'help logs',
    'channel delete --json',
  ])
    assert.equal(explainGuess(line.split(' ')), null, line)
  for (const [meant, words] of Object.entries(OTHER_WORDS)) {
    assert.ok(commandNames().includes(meant.split(' ')[0]!), meant)
    for (const word of words.split(' ')) assert.ok(explainGuess([word])?.includes(`mean ${meant}?`), word)
  }
})
