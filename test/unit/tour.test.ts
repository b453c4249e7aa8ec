import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'

const root = join(import.meta.dirname, '..', '..', '..')

test('every file that docs/internals/tour.md names exists, and has the functions that it names there', () => {
  const steps = readFileSync(join(root, 'docs/internals/tour.md'), 'utf8').matchAll(/`([\w/.-]+\.ts)`((?:,? `\w+`)*)/g)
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
