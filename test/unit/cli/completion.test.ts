/** Completion scripts, run by the shells they are for; bash is everywhere, the others where they are installed. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { SCRIPTS } from '../../../src/cli/commands/completion.ts'
import { complete } from '../../../src/cli/complete.ts'
import { createProgram } from '../../../src/cli/program.ts'

const root = mkdtempSync(join(tmpdir(), 'compasso-completion-'))
after(() => rmSync(root, { recursive: true, force: true }))

const program = await createProgram()
const scriptOf = (shell: 'bash' | 'zsh' | 'fish'): string => {
  const path = join(root, `script.${shell}`)
  writeFileSync(path, SCRIPTS[shell])
  return path
}
const has = (shell: string): boolean => spawnSync(shell, ['-c', 'exit 0']).status === 0

/** What bash offers for the last of these words. */
function inBash(path: string, ...words: string[]): string[] {
  const lines = `source ${path}
function_name=$(complete -p "$1" | sed -E 's/.*-F ([^ ]+).*/\\1/')
COMP_LINE="$*"; COMP_POINT=\${#COMP_LINE}; COMPREPLY=()
"$function_name"
printf '%s\\n' "\${COMPREPLY[@]}"`
  const done = spawnSync('bash', ['-c', lines, 'bash', ...words], { encoding: 'utf8' })
  assert.equal(done.status, 0, done.stderr)
  assert.equal(done.stderr, '')
  return done.stdout.split('\n').filter((word) => word !== '')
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

test('zsh and fish accept their completion scripts', (t) => {
  for (const shell of ['zsh', 'fish'] as const) {
    if (!has(shell)) t.diagnostic(`no ${shell} here: its script is not tried`)
    else assert.equal(spawnSync(shell, ['-n', scriptOf(shell)], { encoding: 'utf8' }).stderr, '')
  }
  if (!has('fish')) return
  const done = spawnSync('fish', ['-c', `source ${scriptOf('fish')}; complete -C 'compasso sta'`], { encoding: 'utf8' })
  assert.deepEqual(done.stdout.match(/^\w+/gm), ['start', 'status'])
})
