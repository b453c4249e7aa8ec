/** The logs of processes that run apart, as containers do. The tests share one cluster. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { type Config, loadConfig } from '../../../src/platform/config/config.ts'
import { cut } from '../../../src/platform/logger/phrases.ts'
import type { LogLine } from '../../../src/protocol/console/summary.ts'
import { type ProcessPlan, planCluster } from '../../../src/run/launcher/plan.ts'
import { endProcess, startProcess } from '../../support/child.ts'
import { plantKey } from '../../support/cluster/keys.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { waitFor } from '../../support/wait.ts'

/** What is left of 100 columns after the prefix of Docker Compose and the time. */
const OWN_COLUMNS = 72

const dataDir = mkdtempSync(join(tmpdir(), 'compasso-logs-'))
const running = new Map<string, ChildProcess>()
const logs = new Map<string, string>()
let config: Config
let plans: ProcessPlan[]
let client: ReturnType<typeof connect>

function start(name: string): void {
  const { role, env } = plans.find((plan) => plan.name === name)!
  const program = join(import.meta.dirname, '../../../src', role, 'main.js')
  const child = startProcess([process.execPath, program], { ...env, PATH: process.env.PATH, LOG_FORMAT: 'pretty' })
  child.stdout!.setEncoding('utf8').on('data', (text) => logs.set(name, `${logs.get(name) ?? ''}${text}`))
  running.set(name, child)
}

const shows = (name: string, pattern: RegExp): Promise<unknown> =>
  waitFor(
    () => pattern.test(logs.get(name) ?? ''),
    () => `${pattern} in the log of ${name}:\n${logs.get(name)}`,
    60_000,
  )

before(async () => {
  const base = { REPLICAS: '1', BOTS: '1', BOT_RATE: '20', DATA_DIR: dataDir, BROKER_ROUTES: 'mean=5566' }
  const env = { ...base, LOG_TEXTS: '1', PORT_OFFSET: String(await freeOffset(base)) }
  config = loadConfig(env)
  plantKey(config.keysDir)
  plans = planCluster(config, env)
  for (const { name } of plans) start(name)
  // The broker gives up on this call while the first tests run.
  client = connect({ broker: config.brokerUrls })
  client.call('mean', { values: [1] }, { deadlineMs: 120_000 }).catch(() => {})
})

after(async () => {
  await client.close(0)
  await Promise.all([...running.values()].map((child) => endProcess(child)))
  rmSync(dataDir, { recursive: true, force: true })
})

test('each process logs its own work', async () => {
  await shows('server-1', /clock \d+ {2}#\S+ {2}\S+: /)
  await shows('server-1', /replicated \d+ events? from server-1@\d/)
  await shows('server-1', /heartbeat to ref: rank 1, clock \d+/)
  await shows('bot-1', /sent to #.*heard \S+ on #/s)
  await shows('broker', /listening for clients at tcp:.*passed on \d+ requests?/s)
  await shows('proxy', /listening for subscribers at tcp:.*passed on \d+ /s)
  await shows('console', /listening for HTTP at .*the cluster answers/s)
})

test("the console serves the sentences of a process's log beside the fields", async () => {
  const said = await waitFor(async () => {
    const response = await fetch(`http://127.0.0.1:${config.httpPort}/logs?process=server-1`)
    const { lines } = (await response.json()) as { lines: LogLine[] }
    return lines.find(({ text, sentences }) => text === 'said' && sentences.length > 0)
  }, 'a message in the log')
  const { text } = said.sentences.at(-1)!
  assert.ok(text.startsWith(`clock ${said.fields.event_clock}  `), text)
  // A process's own log has less room than the console, and some of the bots' texts need more.
  const own = `  ${cut(text, OWN_COLUMNS)}\n`
  await waitFor(
    () => logs.get('server-1')!.includes(own),
    () => `"${own}" in the server's own log:\n${logs.get('server-1')}`,
  )
})

test('the broker names the service that has no worker', async () => {
  await shows('broker', /WARN no worker for mean/)
})

test('the logs report a missing ref, a missing broker, and the return of ref', async () => {
  await Promise.all(['ref', 'broker'].map((name) => endProcess(running.get(name)!)))
  await shows('server-1', /WARN ref is down: /)
  start('ref')
  await shows('server-1', /ref is back after/)
  await shows('console', /WARN the broker is down/)
  assert.doesNotMatch(logs.get('console')!, /no majority|no server answers/)
})

test('every line fits into 100 columns after the prefix of Docker Compose', () => {
  for (const line of [...logs.values()].join('').trimEnd().split('\n')) {
    assert.match(line, /^(\d\d:\d\d:\d\d {2}| {10})/)
    assert.ok(`client_auto-1  | ${line}`.length <= 100, line)
  }
})
