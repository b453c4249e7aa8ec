/**
 * `compasso clocks` in all its forms, and `compasso lamport` with the logs of all processes. The cluster logs every message,
 * and the clocks of its servers are seconds apart.
 */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { Clocks } from '../../../src/cli/commands/course/clocks/read.ts'
import { REQUIRED } from '../../../src/cli/commands/course/lamport/check.ts'
import { compasso, startCommand } from '../../support/clients/command.ts'
import { hasNoTmux, openTerminal, SMALL } from '../../support/clients/terminal.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const program = join(import.meta.dirname, '..', '..', '..', '..', 'bin', 'compasso.mjs')
const PROCESSES = [
  ...['ref', 'broker', 'proxy', 'console', 'bot-1', 'bot-2', 'server-1', 'server-2', 'server-3', 'this command'],
]
let cluster: Cluster
let env: Record<string, string> = {}

before(async () => {
  cluster = await startCluster({
    bots: 2,
    env: { BOT_RATE: '20', LOG_LEVEL: 'debug', CLOCK_SKEW_MS: '1:+3000,2:-2000,3:+500' },
  })
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
  await cluster.ready
})
after(async () => {
  await cluster?.stop()
  if (cluster !== undefined) rmSync(cluster.dataDir, { recursive: true, force: true })
})

const readJson = async (): Promise<Clocks> => JSON.parse((await compasso(['clocks', '--json'], env)).out)

test('--json lists every process with its Lamport clock; clocks that are seconds apart come within 5 ms', async () => {
  let clocks = await readJson()
  assert.deepEqual(
    clocks.processes.map(({ name }) => name),
    PROCESSES,
  )
  for (const { name, clock } of clocks.processes) assert.ok(clock !== null && clock > 0, name)
  await waitFor(
    async () => {
      clocks = await readJson()
      return clocks.apartMs !== null && clocks.apartMs < 5
    },
    () => `clocks within 5 ms: ${JSON.stringify(clocks)}`,
  )
  assert.ok(clocks.apartBeforeMs! > 4500 && clocks.apartBeforeMs! < 5500, `own clocks ${clocks.apartBeforeMs} ms apart`)
  assert.equal(clocks.coordinator, 1)
  // The command has heard from every server, so no server's clock is higher than its own.
  const own = clocks.processes.at(-1)!.clock!
  for (const { name, clock, role } of clocks.processes) if (role === 'server') assert.ok(clock! <= own, name)
})

test('clocks prints its table once or repeatedly, as plain lines if the output is not a terminal', async () => {
  const once = await compasso(['clocks'], env)
  assert.equal(once.code, 0, once.errors)
  assert.match(once.out, /^coordinator: server 1, term \d+, round \d+\nprocess +lamport +before, ms/)
  // The offset depends on which servers were there when the time was first agreed.
  assert.match(once.out, /^server-2 +[\d,]+ +-[1-4],\d{3}\.\d{3} +[+-]\d+\.\d{3} /m)
  const watched = startCommand(['clocks', '--watch', '0.2'], env)
  await waitFor(() => watched.out().split('Ctrl-C ends\n').length > 3, 'three looks')
  watched.child.kill('SIGINT')
  const { code, out } = await watched.ended
  assert.equal(code, 130)
  assert.ok(!out.includes('\u001b'), 'no control characters in plain lines')
  const lines = startCommand(['clocks', '--watch', '0.2', '--json'], env)
  await waitFor(() => lines.out().split('\n').length > 3, 'three lines of JSON')
  lines.child.kill('SIGINT')
  for (const line of (await lines.ended).out.trimEnd().split('\n')) assert.ok(Array.isArray(JSON.parse(line).processes))
})

test('--watch on a terminal of 80×24 redraws table and plot, and Ctrl-C restores the screen', {
  skip: hasNoTmux(),
}, async (t) => {
  const terminal = openTerminal(t, env, SMALL)
  await terminal.run(`echo before; node ${program} clocks --watch 0.2; echo "code $?"`)
  await terminal.shows('corrected clocks against the agreed time')
  await terminal.shows('█ server-3')
  await terminal.shows(/^process .* follows$/m)
  assert.ok(!terminal.screen().includes('echo before'), 'it has the whole screen')
  const [head] = terminal.screen().split('\n')
  await waitFor(() => terminal.screen().split('\n')[0] !== head, 'it to be redrawn')
  terminal.press('C-c')
  await terminal.shows('code 130')
  const left = terminal.scrolled()
  assert.ok(left.includes('echo before'), 'what was there is back')
  assert.equal(left.split('coordinator: server').length, 2, 'the last picture once')
  terminal.type('echo "still $((1 + 1))"')
  await terminal.shows('still 2')
})

test('without a cluster clocks prints one line and exits with 3', async () => {
  const ended = await compasso(['clocks', '--watch'], { REF_URL: 'tcp://127.0.0.1:9', BROKER_URL: 'tcp://127.0.0.1:9' })
  assert.deepEqual([ended.code, ended.out], [3, ''])
  assert.match(ended.errors, /^compasso: no ref at tcp:\/\/127\.0\.0\.1:9 [^\n]*\n$/)
})

test("the logs of all processes keep Lamport's rule, and the check fails on a changed log", async () => {
  const file = join(cluster.dataDir, 'run.log')
  const check = (): ReturnType<typeof compasso> => compasso(['lamport', file, '--json'], env)
  const seen = (link: string): number =>
    cluster.records().filter((record) => record.link === link && record.carried).length
  await waitFor(() => REQUIRED.every((link) => seen(link) > 40), 'enough messages of every kind')
  // Stopped first, so that the log contains both the sending and the receipt of each message.
  await cluster.stop({ keepData: true })
  writeFileSync(file, cluster.log())
  const right = await check()
  assert.equal(right.code, 0, right.out.slice(-2000))
  const report = JSON.parse(right.out)
  assert.deepEqual(report.violations, [])
  for (const { link, checked } of report.links) if (REQUIRED.includes(link)) assert.ok(checked >= 10, link)
  // ref, broker, proxy, console, three servers, two bots; and the launcher.
  assert.equal(report.processes, 10)

  const lines = cluster.log().split('\n')
  const at = lines.findIndex((line) => line.includes('"link":"server>server ack"') && line.includes('"carried"'))
  const record = JSON.parse(lines[at]!)
  lines[at] = JSON.stringify({ ...record, clock: record.carried - 1 })
  writeFileSync(file, lines.join('\n'))
  const changed = await check()
  assert.equal(changed.code, 1)
  assert.match(
    JSON.parse(changed.out).violations[0],
    /received server>server ack .* but its own clock was \d+ afterwards/,
  )
})
