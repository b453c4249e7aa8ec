/** The configuration file of `rabbitmqadmin`, as the users of both versions write it. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { readSection } from '../../../src/rabbitmq/rabbitmqadmin/config-file.ts'
import { temporaryFolder } from '../../support/temporary.ts'

function read(t: TestContext, lines: string[], name?: string): object {
  const file = join(temporaryFolder(t), 'conf')
  writeFileSync(file, `\ufeff${lines.join('\r\n')}`)
  return readSection(file, name)
}

test('in TOML, comments and escapes are no part of a password', (t) => {
  const lines = ['[default] # ours', 'password = "a#\\"b" # rotated', 'port = 15671 # TLS', 'tls = true # always']
  assert.deepEqual(read(t, lines), { password: 'a#"b', port: '15671', ssl: 'true' })
  assert.deepEqual(read(t, ['["a b"]', "password = 'c\\d'"], 'a b'), { password: 'c\\d' })
})

test('a port or time-out in any of the forms of TOML does not make the file INI', (t) => {
  for (const port of ['15_672', '+15672', '0x3D38']) {
    const lines = ['[default]', `port = ${port}`, 'timeout = 1_000 # s', 'password = "a\\\\b"']
    assert.deepEqual(read(t, lines), { port: '15672', timeout: '1000', password: 'a\\b' })
  }
  assert.deepEqual(read(t, ['[default]', 'password = 1_000']), { password: '1_000' })
})

test('in INI, a value is the rest of its line', (t) => {
  const lines = ['; ours', '[default]', 'hostname: localhost', 'password = a #b ', 'ssl = True', '[other]', 'port = 1']
  assert.deepEqual(read(t, lines), { hostname: 'localhost', password: 'a #b', ssl: 'True' })
  for (const password of ['007', '12#34'])
    assert.deepEqual(read(t, ['[default]', `password = ${password}`]), { password })
})

test('a wrong file is refused with its line, and without its password', (t) => {
  assert.throws(() => read(t, ['[default]', 'password = "hush']), { message: /line 2: it is not valid TOML$/ })
  const mixed = ['[default]', 'hostname = localhost', 'password = "hush" # rotated']
  assert.throws(() => read(t, mixed), { message: /line 3: it is not valid INI; for TOML, quote every text$/ })
  assert.throws(() => read(t, ['[default]'], 'other'), /has no section \[other\]/)
})
