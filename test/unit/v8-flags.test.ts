import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { MALLOC_ENV, V8_FLAGS } from '../../src/run/launcher/launch.ts'
import { temporaryFolder } from '../support/temporary.ts'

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

test('deploy/run names a program that exists for each of its roles', (t) => {
  const [script, PATH] = [join(import.meta.dirname, '../../../deploy/run'), temporaryFolder(t)]
  writeFileSync(join(PATH, 'node'), '#!/bin/sh\nfor word; do :; done; printf %s "$word"', { mode: 0o755 })
  for (const role of /usage: \$0 ([a-z|]+)/.exec(readFileSync(script, 'utf8'))![1]!.split('|')) {
    const program = execFileSync('sh', [script, role], {
      env: { PATH: `${PATH}:${process.env.PATH}` },
      encoding: 'utf8',
    })
    assert.ok(existsSync(program), program)
  }
})
