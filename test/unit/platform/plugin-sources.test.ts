/** Plug-ins as people save and name them. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { after, test } from 'node:test'
import { pluginWarnings } from '../../../src/platform/process/plugin-sources.ts'
import { loadServices } from '../../../src/platform/process/plugins.ts'

const root = mkdtempSync(join(tmpdir(), 'compasso plug-ins-'))
after(() => rmSync(root, { recursive: true, force: true }))

type Files = Record<string, string | Buffer>

function folderWith(files: Files): string {
  const folder = mkdtempSync(join(root, 'services-'))
  mkdirSync(join(folder, 'lib'))
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder, name), content)
  return folder
}

const textsOf = (files: Files): Promise<unknown[]> =>
  loadServices(folderWith(files), (modules) => modules.map(({ exports }) => exports.text))
const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1')
const IMPORTS = "export { text } from './lib/h.mjs'"

test('a plug-in may have a byte order mark', async () => {
  assert.deepEqual(await textsOf({ 'a.mjs': "\ufeffexport const text = 'olá'" }), ['olá'])
})

const REFUSED: [what: string, files: Files, message: RegExp][] = [
  ['Latin-1', { 'a.mjs': latin1("\nexport const text = 'a // olá'") }, /a\.mjs, line 2: it is not UTF-8/],
  [
    'Latin-1 in a helper',
    { 'a.mjs': IMPORTS, 'lib/h.mjs': latin1("export const text = 'olá'") },
    /h\.mjs, line 1: it is not/,
  ],
  ['UTF-16', { 'a.mjs': Buffer.from('\ufeffexport {}', 'utf16le') }, /a\.mjs, line 1: Node cannot run UTF-16/],
  ['a syntax error', { 'a.mjs': '\n\nexport const = 1' }, /a\.mjs cannot be loaded: .* \(line 3\)$/],
  ['a syntax error in a helper', { 'a.mjs': IMPORTS, 'lib/h.mjs': '\n)' }, /\(line 2 of .*h\.mjs\)$/],
  ['an unknown name', { 'a.mjs': '\nnowhere()' }, /nowhere is not defined \(line 2\)$/],
]
for (const [what, files, message] of REFUSED)
  test(`${what} is refused with the file and the line`, () => assert.rejects(textsOf(files), { message }))

test('a file that only looks like a plug-in is reported', () => {
  const names = ['H.MJS', 'h.cjs', 'h.mjs.txt', 'one.mjs', 'README.md', 'types.d.ts', '.hidden.cjs']
  const warnings = pluginWarnings(folderWith(Object.fromEntries(names.map((name) => [name, '']))))
  assert.deepEqual(warnings.map((line) => basename(line.split(' is not loaded')[0]!)).sort(), names.slice(0, 3))
})
