/** The cluster of docker-compose.yml, with a part of one core for all its containers. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/client.ts'
import { SERVERS } from '../support/clients/operator.ts'
import { areEqual, linesOf, publicFilesIn } from '../support/files.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, dataDir, env, docker, compose } = await createProject('starved')
const SERVICES = ['ref', 'broker', 'proxy', 'server', 'console', 'client_auto']
const CGROUPS = '/sys/fs/cgroup'
const GROUP = join(CGROUPS, 'cpu', name)
const PERIOD_US = 100_000
/**
 * When the quota begins, the processes have no slack yet, and V8 is still collecting and optimizing after their start.
 * A server may then stand still for seconds, and be expelled like one that hangs. These jobs only have to be stored.
 */
const ONSET_JOBS = 50
const PATIENT = { deadlineMs: 2 * MINUTE_MS }
const canLimit = process.getuid?.() === 0 && existsSync(join(CGROUPS, 'cpu', 'cpu.cfs_quota_us'))
const skip = !canLimit && 'one CPU quota for all containers needs root and cgroups v1'

const limitTo = (cores: number | null): void =>
  writeFileSync(join(GROUP, 'cpu.cfs_quota_us'), String(cores === null ? -1 : cores * PERIOD_US))

before(async () => {
  if (skip) return
  mkdirSync(GROUP)
  // Other work on the machine must not take away from the quota.
  writeFileSync(join(GROUP, 'cpu.shares'), '20000')
  await compose('build')
})

after(() => {
  for (const controller of skip ? [] : readdirSync(CGROUPS))
    if (existsSync(join(CGROUPS, controller, name))) rmdirSync(join(CGROUPS, controller, name))
})

async function countIn(container: string, pattern: RegExp): Promise<number> {
  return (await docker('logs', `${name}-${container}`)).match(pattern)?.length ?? 0
}
const timesJoined = (): Promise<number> => countIn('server-2', /view \d+ has servers 1, 2 and 3/g)
const timesLeftOut = (): Promise<number[]> =>
  Promise.all(['server-1', 'server-3'].map((server) => countIn(server, /does not have this server/g)))

async function isMemberOfFullView(server: string): Promise<boolean> {
  const views = (await docker('logs', `${name}-${server}`)).match(/view \d+ (has servers|does not have).*/g)
  return views?.at(-1)?.includes('servers 1, 2 and 3') === true
}
const untilAllAreMembers = (): Promise<boolean> =>
  waitFor(
    async () => (await Promise.all(SERVERS.map(isMemberOfFullView))).every(Boolean),
    'three members',
    2 * MINUTE_MS,
    500,
  )

/** Starts new containers in the group, on the data that is there. */
async function start(hasHealthChecks: boolean): Promise<void> {
  const override = join(dirname(dataDir), 'starved.json')
  const settings = { cgroup_parent: `/${name}`, healthcheck: { disable: !hasHealthChecks } }
  writeFileSync(override, JSON.stringify({ services: Object.fromEntries(SERVICES.map((one) => [one, settings])) }))
  env.COMPOSE_FILE = `docker-compose.yml:${override}`
  await compose('down')
  await compose('up', '--detach', '--no-build')
  await untilAllAreMembers()
}

/**
 * An eighth of a core is the least on which the processes must make progress, and a call may then outlast the library's
 * usual deadline. Docker's health checks would take a third of that quota.
 */
const CASES = [
  { what: 'a quarter of a core', cores: 1 / 4, hasHealthChecks: true, callOptions: {} },
  { what: 'an eighth of a core and no health checks', cores: 1 / 8, hasHealthChecks: false, callOptions: PATIENT },
]

for (const { what, cores, hasHealthChecks, callOptions } of CASES)
  test(`with ${what}, a killed server returns while the others keep writing`, { skip }, async (t) => {
    await start(hasHealthChecks)
    const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
    t.after(() => client.close(0))
    t.after(() => limitTo(null))
    const queue = `starved-${1 / cores}`
    await client.call('queue.set', { queue })

    // A job needs the order, and so every member. A call that misses its deadline fails the test.
    const tookMs: number[] = []
    const write = async (jobs: number, options = callOptions): Promise<void> => {
      for (let i = 0; i < jobs; i++) {
        const from = performance.now()
        await client.call('enqueue', { channel: queue, payload: tookMs.length }, options)
        tookMs.push(Math.round(performance.now() - from))
        await sleep(500)
      }
    }
    limitTo(cores)
    await write(ONSET_JOBS, PATIENT)
    await untilAllAreMembers()
    const [joined, leftOut] = [await timesJoined(), await timesLeftOut()]
    await write(10)
    await docker('kill', `${name}-server-2`)
    await write(10)
    await docker('start', `${name}-server-2`)
    while ((await timesJoined()) === joined) {
      assert.ok(tookMs.length < ONSET_JOBS + 200, 'server 2 does not return')
      await write(3)
    }
    await write(15)
    assert.deepEqual(await timesLeftOut(), leftOut, `a live server was expelled:\n${await compose('logs', 'ref')}`)
    const [atOnset, later] = [Math.max(...tookMs.slice(0, ONSET_JOBS)), Math.max(...tookMs.slice(ONSET_JOBS))]
    t.diagnostic(`${tookMs.length} jobs; the slowest took ${atOnset} ms at the onset, and ${later} ms later`)

    limitTo(null)
    await compose('stop', 'client_auto')
    await waitFor(() => areEqual(publicFilesIn(dataDir)), 'equal files', MINUTE_MS)
    const lines = linesOf(publicFilesIn(dataDir), 'server-2', 'publications.jsonl')
    const stored = lines.filter(({ channel }) => channel === queue).map(({ payload }) => payload)
    assert.deepEqual(stored, [...tookMs.keys()])
  })
