import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { V8_FLAGS } from '../../src/cluster/launch.ts'

for (const [file, start] of [
  ['Dockerfile', /^ENTRYPOINT \["node".*/m],
  ['deploy/run', /^exec node .*/m],
] as const)
  test(`${file} starts Node with the same V8 flags as the launcher`, () => {
    const text = readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
    assert.deepEqual(start.exec(text)?.[0].match(/--[\w=-]+/g), V8_FLAGS)
  })
