/** J8: no message and no page of the manual advises removing what may be the only copy. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { adviceIn, commandsOfCompasso, findAdvice } from '../support/advice.ts'
import { unknownAmong } from '../support/remedies.ts'

const ROOT = join(import.meta.dirname, '../../..')

const MOVES = /\bmove\b[^.;]{0,60}\b(away|aside)\b/i
const DELETES =
  /\b(delete|remove|wipe|(?<!\b(?:an|the|is|or|are|with|and) )empty) (all|its|the|that|this|their|those)\b[^.;,]{0,25}\b(data|folders?|director(y|ies)|volumes?|disks?|hosts)\b/i
const DELETES_PATH = /\b(delete|remove) PATH|\bRESET\b/
const KEEPS = /KEEP_IT|only copy|\bkeep (it|them|the|that|both)\b/i

/** Advice that needs no warning, by a part of its text, and why. */
const HARMLESS: Record<string, string> = {
  'to give it up': 'an unfinished restore has nothing that its backup lacks',
  'if it has ended, delete': 'a lock',
  'If the others are gone for good': 'a note with addresses',
  "is not the key of the backup's cluster": 'a key in a folder without data',
  'To try the backup, and then': 'the operator has asked to go back, and the backup is checked first',
  'is not in the manifest': 'a file that no server reads',
  'and make the key again': 'a damaged file, which has no secret and admits nobody',
  'ref then learns the state': 'ref has no events',
  'forgotten before it was clean': 'the operator has asked for this erasure',
  'Delete the folders of removed': 'the same',
  'wipes a stopped cluster': 'the operator has asked how to wipe',
  'Delete all data of a stopped cluster': 'the description of reset',
  'To delete all data and keys': 'the same',
  'add the lost jobs again; then delete': 'a discard has only bytes that no server reads',
  'until you delete that folder': 'the folder has only copies of damaged files',
}

const textsIn = (folder: string, name: RegExp): [path: string, text: string][] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((path) => name.test(path))
    .map((path) => [join(folder, path), readFileSync(join(ROOT, folder, path), 'utf8')])

/** The lines of code with text. Concatenated texts become one line. */
const messagesIn = (source: string): string[] =>
  source
    .replace(/['"`] \+\n\s*['"`]/g, '')
    .replace(/\$\{resetCommand\(\)\}/g, 'RESET')
    .replace(/\$\{[^}]*(path|dir|folder|note)[^}]*\}/gi, 'PATH')
    .replace(/\$\{(?!KEEP_IT)[^}]*\}/g, 'VALUE')
    .split('\n')
    .filter((line) => /['"`]/.test(line) && !/^\s*(\/\/|\/?\*)/.test(line))

/** Paragraphs, items of lists and rows of tables. */
const passagesIn = (page: string): string[] => page.split(/\n(?=\n|[|-] |\d\. )/).map((one) => one.replace(/\s+/g, ' '))

function isReckless(text: string): boolean {
  if (Object.keys(HARMLESS).some((part) => text.includes(part))) return false
  return DELETES.test(text) || DELETES_PATH.test(text) || (MOVES.test(text) && !KEEPS.test(text))
}

const recklessIn = (files: [string, string][], split: (text: string) => string[]): string[] =>
  files.flatMap(([path, text]) =>
    split(text)
      .filter(isReckless)
      .map((one) => `${path}: ${one.trim()}`),
  )

test('reckless advice is recognised', () => {
  for (const text of ['or move the directory away', 'empty all data folders', 'delete its folder, and keep it short'])
    assert.ok(isReckless(text), text)
})

test('no message advises deleting data, or moving it without keeping it', () => {
  assert.deepEqual(recklessIn([...textsIn('src', /\.tsx?$/), ...textsIn('scripts', /\.mjs$/)], messagesIn), [])
})

test('nor does the manual', () => {
  assert.deepEqual(recklessIn([...textsIn('docs', /\.md$/), ...textsIn('deploy', /\.md$/)], passagesIn), [])
})

test('new advice is found, and is unknown until a test says how it is performed', async () => {
  const source = `
    const command = \`\${commandName()} queue\`
    throw new StartError(\`run \${commandName()} reset, or \${command} signal, or choose another DATA_DIR\`)
    const next = 'sudo rm it, or see compasso status'`
  const found = adviceIn(source, await commandsOfCompasso())
  assert.deepEqual(found, [
    'compasso queue',
    'another folder',
    'compasso reset',
    'compasso queue signal',
    'sudo rm',
    'compasso status',
  ])
  assert.equal(unknownAmong(found.map((advice) => ({ advice, file: 'src/new.ts' }))).length, 4)
})

test('e2e/nodes/remedies knows all advice', async () => assert.deepEqual(unknownAmong(await findAdvice()), []))
