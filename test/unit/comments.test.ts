/** Comments point to other files by name, and nothing else notices when such a file is moved or renamed. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { test } from 'node:test'

const ROOT = join(import.meta.dirname, '..', '..', '..')
const COMMENT_LINE = /^\s*(?:\/\/|\/?\*).*/gm
const SOURCE_FILE = /(?<![\w./*-])[\w./-]*\w\.tsx?\b/g

const sourcesIn = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.tsx?$/.test(file))
    .map((file) => `/${folder}/${file.replaceAll('\\', '/')}`)

test('every TypeScript file that a comment in src names exists', () => {
  const known = ['src', 'sim', 'test', 'bench', 'scripts'].flatMap(sourcesIn)
  const missing = sourcesIn('src').flatMap((file) => {
    const comments = readFileSync(join(ROOT, file), 'utf8').match(COMMENT_LINE) ?? []
    const exists = (name: string): boolean => {
      const ending = name.startsWith('.') ? posix.join(file, '..', name) : `/${name}`
      return known.some((path) => path.endsWith(ending))
    }
    return (comments.join('\n').match(SOURCE_FILE) ?? []).flatMap((name) => (exists(name) ? [] : `${file}: ${name}`))
  })
  assert.deepEqual(missing, [])
})
