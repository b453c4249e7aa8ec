/** Completion scripts, run by the shells they are for. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { SCRIPTS } from '../../../src/cli/commands/completion.ts'
import { complete } from '../../../src/cli/complete.ts'
import { createProgram } from '../../../src/cli/program.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const root = mkdtempSync(join(tmpdir(), 'compasso-completion-'))
after(() => rmSync(root, { recursive: true, force: true }))

const program = await createProgram()
const scriptOf = (shell: 'bash' | 'zsh' | 'fish'): string => {
  const path = join(root, `script.${shell}`)
  writeFileSync(path, SCRIPTS[shell])
  return path
}

/** The lines that a shell prints. It neither reads nor writes the user's settings. */
function linesFrom(shell: string, ...args: string[]): string[] {
  const done = spawnSync(shell, args, {
    encoding: 'utf8',
    cwd: root,
    env: { PATH: process.env.PATH, HOME: root },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  assert.equal(done.stderr, '')
  assert.equal(done.status, 0)
  return done.stdout.split('\n').filter((line) => line !== '')
}

/** What bash offers for the last of these words. */
function inBash(path: string, ...words: string[]): string[] {
  const lines = `source ${path}
function_name=$(complete -p "$1" | sed -E 's/.*-F ([^ ]+).*/\\1/')
COMP_LINE="$*"; COMP_POINT=\${#COMP_LINE}; COMPREPLY=()
"$function_name"
printf '%s\\n' "\${COMPREPLY[@]}"`
  return linesFrom('bash', '-c', lines, 'bash', ...words)
}

test('completion offers every command, and files only for path arguments', async () => {
  const commands = await complete(program, [''])
  for (const command of program.commands) assert.ok(commands.includes(command.name()))
  assert.deepEqual(await complete(program, ['logs', 'export', '--format', 'c']), ['csv'])
  assert.equal(await complete(program, ['logs', 'export', '--format', 'csv', '']), 'files')
  assert.equal(await complete(program, ['verify', '--data', '']), 'files')
  assert.deepEqual(await complete(program, ['publish', 'choro', 'ch']), [])
  assert.deepEqual(await complete(program, ['call', 'sum', 'a=1', '']), ['b='])
})

test('bash completes commands, subcommands, options, services and shells', () => {
  const path = scriptOf('bash')
  assert.deepEqual(inBash(path, 'compasso', 'sta'), ['start', 'status'])
  assert.deepEqual(inBash(path, 'npx', 'compasso', 'logs', 'exp'), ['export'])
  assert.deepEqual(inBash(path, 'npx', 'other', 'hist'), [])
  assert.deepEqual(inBash(path, 'compasso', 'tail', 'choro', '--f'), ['--from'])
  assert.deepEqual(inBash(path, 'compasso', 'logs', 'export', '--f'), ['--format'])
  assert.deepEqual(inBash(path, 'compasso', 'call', 'pub'), ['publish', 'publications'])
  assert.deepEqual(inBash(path, 'compasso', 'completion', ''), ['bash', 'zsh', 'fish'])
})

test('zsh completes commands, fields without a space after them, and files', { skip: isMissing('zsh') }, () => {
  // The completion system works only at a prompt, so these functions print what it would be given.
  const lines = `compdef() { [[ $2 == compasso ]] && completer=$1 }
compadd() { [[ $@[-1] == -- ]] || print -r -- "\${(@q-)@}" }
_files() { print files }
source ${scriptOf('zsh')}
words=(compasso "$@"); CURRENT=$#words
$completer`
  const inZsh = (...words: string[]): string[] => linesFrom('zsh', '-fc', lines, 'zsh', ...words)
  assert.deepEqual(inZsh('sta'), ['-- start status'])
  assert.deepEqual(inZsh('call', 'sum', 'a=1', ''), ["-S '' -- b="])
  assert.deepEqual(inZsh('verify', '--data', ''), ['files'])
})

test('fish completes commands and files', { skip: isMissing('fish') }, () => {
  const inFish = (line: string): string[] =>
    linesFrom('fish', '-c', `source ${scriptOf('fish')}; complete -C 'compasso ${line}' | cut -f 1`)
  assert.deepEqual(inFish('sta'), ['start', 'status'])
  assert.deepEqual(inFish('verify --data script.f'), ['script.fish'])
})
