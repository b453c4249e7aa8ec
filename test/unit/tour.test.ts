import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const root = join(import.meta.dirname, '..', '..', '..')

test('every file that docs/tour.md names exists, and has the functions that it names there', () => {
  const steps = readFileSync(join(root, 'docs/tour.md'), 'utf8').matchAll(/`([\w/.-]+\.ts)`((?:,? `\w+`)*)/g)
  let functions = 0
  for (const [, file, names] of steps) {
    assert.ok(existsSync(join(root, file!)), `${file} is gone`)
    const source = readFileSync(join(root, file!), 'utf8')
    for (const [, name] of names!.matchAll(/`(\w+)`/g)) {
      functions++
      const isThere = new RegExp(`\\b(?:function\\*?|const) ${name}\\b|^  (?:async )?${name}\\(`, 'm').test(source)
      assert.ok(isThere, `${file} has no function ${name}`)
    }
  }
  assert.ok(functions > 30)
})

test('every source file that a document or README names exists', () => {
  const documents = ['README.md', 'CONTRIBUTING.md', ...filesBelow('docs'), ...filesBelow('src'), ...filesBelow('sim')]
  // The one that docs/services.md lets its reader write.
  for (const document of documents.filter((path) => path.endsWith('.md')))
    for (const [, file] of readFileSync(join(root, document), 'utf8').matchAll(
      /(?<![\w/.])((?:src|sim|test|bench|chaos)\/[\w/-]+(?:\.test)?\.(?:ts|mjs|json|txt|sh))\b/g,
    ))
      if (file !== 'src/services/compute/double.ts')
        assert.ok(existsSync(join(root, file!)), `${document} names ${file}`)
})

const filesBelow = (folder: string): string[] =>
  readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name))
