import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { MALLOC_ENV, V8_FLAGS } from '../../src/run/launcher/launch.ts'

for (const [file, start] of [
  ['Dockerfile', /^ENTRYPOINT \[.*/m],
  ['deploy/run', /^exec node .*/m],
] as const)
  test(`${file} starts Node with the same settings for memory as the launcher`, () => {
    const text = readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8')
    assert.deepEqual(start.exec(text)?.[0].match(/--[\w=-]+/g), V8_FLAGS)
    for (const [name, value] of Object.entries(MALLOC_ENV))
      assert.match(text, new RegExp(` ${name}=${value}( |$)`, 'm'))
  })

test("the image's rabbitmq-server has those flags too", () => {
  const text = readFileSync(new URL('../../../scripts/container/bin/rabbitmq-server', import.meta.url), 'utf8')
  assert.deepEqual(/^start=.*container\.mjs/ms.exec(text)?.[0].match(/--[\w=-]+/g), V8_FLAGS)
})
