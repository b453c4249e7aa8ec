/** Commands on a running cluster, with input, arguments and a `.env` as people save and type them. */

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { shellWord } from '../../../src/protocol/display/shell.ts'
import { type Ended, PROGRAM } from '../../support/clients/command.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'

let cluster: Cluster
const home = mkdtempSync(join(tmpdir(), 'compasso-text-'))

before(async () => {
  writeFileSync(join(home, 'h.cjs'), '')
  cluster = await startCluster({ servers: 1, env: { SERVICES_DIR: home } })
  await cluster.ready
  assert.equal((await run('channel t')).code, 0)
})
after(async () => {
  await cluster.stop()
  rmSync(home, { recursive: true, force: true })
})

/** Runs a command through a shell, which can give it any bytes. Its input stays open, as that of a pipe may. */
async function run(line: string, input: Buffer = Buffer.alloc(0), cwd = home): Promise<Ended> {
  const env = { PATH: process.env.PATH, HOME: home, PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  const child = spawn('sh', ['-c', `exec "$0" "$1" ${line}`, process.execPath, PROGRAM], { env, cwd, timeout: 120_000 })
  child.stdin.on('error', () => {}).write(input)
  const [out, errors, [code]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')])
  return { code, out, errors: errors.replace(/^compasso: no answer yet.*\n/gm, '') }
}

const utf16 = (content: string): Buffer => Buffer.from(`\ufeff${content}`, 'utf16le')

test('a cluster prints a warning once, not once for each process', () => {
  assert.equal(cluster.log().match(/h\.cjs is not loaded as a plug-in/g)?.length, 1)
})

test('publish stores the right text, or says why it sends none', async () => {
  writeFileSync(join(home, 'lines.txt'), utf16('olá\r\n \r\nbom dia\r\n'))
  assert.equal((await run('publish t < lines.txt')).out, 'OK, 2 messages\n')
  const refused: [line: string, input: Buffer | undefined, code: number, errors: RegExp][] = [
    [
      'publish t',
      Buffer.from('\ufefffim\ncoração\n').fill(0xe7, 11, 12),
      1,
      /message 2.*\n.*input, line 2: it is not UTF-8/,
    ],
    ['publish t', Buffer.alloc(70_000, 'x'), 1, /^compasso: standard input, line 1: it is longer than the limit/],
    [`publish t "$(printf 'ol\\341')"`, undefined, 2, /^compasso: argument 3 has bytes that are not UTF-8/],
    ['logs export all.xlsx', undefined, 2, /^compasso: the export is JSON lines or CSV/],
    ['publish t use the -n 3 option', undefined, 2, /^compasso: there is text on both sides of an option/],
  ]
  for (const [line, input, code, errors] of refused) {
    const ended = await run(line, input)
    assert.match(ended.errors, errors)
    assert.equal(ended.code, code)
  }
  assert.match((await run('logs export --format CSV')).out, /^n,log/)
  assert.equal((await run('publish t --user ana use -- -n 3')).out, 'OK\n')
  const { items } = JSON.parse((await run('history t --json')).out) as { items: { message: string }[] }
  assert.deepEqual(
    items.map(({ message }) => message),
    ['olá', 'bom dia', 'fim', 'use -n 3'],
  )
})

test('a password and a token work in every encoding', async () => {
  assert.equal((await run('password rita', utf16('coração-123\r\n'))).out, 'rita has a new password\n')
  assert.equal((await run('logout rita')).code, 0)
  assert.equal((await run('login rita', Buffer.from('coração-123\n'))).out, 'rita is logged in\n')
  const tokens = join(home, '.compasso_tokens')
  const path = join(tokens, readdirSync(tokens)[0]!)
  writeFileSync(path, utf16(`${readFileSync(path, 'utf8')}\r\n`))
  assert.equal((await run('login rita < /dev/null')).out, 'rita is still logged in\n')
  const copy = readFileSync(path)
  await run('logout rita')
  writeFileSync(path, copy)
  assert.notEqual((await run('login rita < /dev/null')).code, 0, 'a logout ends the copies of a token too')
})

test('the command that keys add suggests can be pasted, whatever the name of the file', async () => {
  const { out } = await run(`keys add ana --out "ana's \\$key"`)
  const command = shellWord(join(PROGRAM, '..', '..', 'compasso'))
  assert.ok(out.endsWith(`try it: KEY_FILE='ana'\\''s $key' ${command} channels\n`), out)
})

test('the menu reads its answers from UTF-16, and refuses Latin-1', async () => {
  assert.match((await run('menu', utf16('0\r\n'))).out, /Bye\n$/)
  const { code, errors } = await run('menu', Buffer.from('1\nolá\n', 'latin1'))
  assert.match(errors, /^compasso: standard input, line 2: it is not UTF-8/)
  assert.equal(code, 1)
})

test('a misspelt line of .env gets one warning from a command, from doctor and from start', async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, '.env'), 'ACESS=keys\n')
  const warning = '.env, line 1: ACESS is not a variable of Compasso; did you mean ACCESS?'
  assert.deepEqual(await run('channels', undefined, folder), { code: 0, out: 't\n', errors: `compasso: ${warning}\n` })
  const doctor = await run('doctor --json', undefined, folder)
  assert.deepEqual(JSON.parse(doctor.out).findings[2], {
    check: 'variables',
    state: 'warning',
    found: warning,
    next: '',
  })
  assert.equal(doctor.errors, '')
  const start = await run('start --servers 0', undefined, folder)
  assert.equal(start.errors.split(warning).length, 2)
})
