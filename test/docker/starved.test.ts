/** The cluster of docker-compose.yml, with a part of one core for all its containers. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/client.ts'
import { areEqual, linesOf, publicFilesIn } from '../support/files.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, dataDir, env, docker, compose, waitHealthy } = await createProject('starved')
const SERVICES = ['ref', 'broker', 'proxy', 'server', 'console', 'client_auto']
const CGROUPS = '/sys/fs/cgroup'
const GROUP = join(CGROUPS, 'cpu', name)
const PERIOD_US = 100_000
const canLimit = process.getuid?.() === 0 && existsSync(join(CGROUPS, 'cpu', 'cpu.cfs_quota_us'))
const skip = !canLimit && 'one CPU quota for all containers needs root and cgroups v1'

const limitTo = (cores: number | null): void =>
  writeFileSync(join(GROUP, 'cpu.cfs_quota_us'), String(cores === null ? -1 : cores * PERIOD_US))

before(async () => {
  if (skip) return
  mkdirSync(GROUP)
  // Other work on the machine must not take away from the quota.
  writeFileSync(join(GROUP, 'cpu.shares'), '20000')
  const override = join(dirname(dataDir), 'starved.json')
  const services = Object.fromEntries(SERVICES.map((service) => [service, { cgroup_parent: `/${name}` }]))
  writeFileSync(override, JSON.stringify({ services }))
  env.COMPOSE_FILE = `docker-compose.yml:${override}`
  await compose('up', '--build', '--detach')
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

for (const [part, cores] of Object.entries({ 'a quarter': 1 / 4, 'an eighth': 1 / 8 }))
  test(`with ${part} of a core, a killed server returns while the others keep writing`, { skip }, async (t) => {
    await compose('start', 'client_auto')
    await waitHealthy('server')
    const client = connect({ broker: `tcp://127.0.0.1:${env.BROKER_HOST_PORT}` })
    t.after(() => client.close(0))
    t.after(() => limitTo(null))
    const queue = `starved-${1 / cores}`
    await client.call('queue.set', { queue })
    const [joined, leftOut] = [await timesJoined(), await timesLeftOut()]

    // A job needs the order, and so every member. A call that misses the library's usual deadline fails the test.
    const tookMs: number[] = []
    const write = async (jobs: number): Promise<void> => {
      for (let i = 0; i < jobs; i++) {
        const from = performance.now()
        await client.call('enqueue', { channel: queue, payload: tookMs.length })
        tookMs.push(Math.round(performance.now() - from))
        await sleep(500)
      }
    }
    limitTo(cores)
    await write(10)
    await docker('kill', `${name}-server-2`)
    await write(10)
    await docker('start', `${name}-server-2`)
    while ((await timesJoined()) === joined) {
      assert.ok(tookMs.length < 200, 'server 2 does not return')
      await write(3)
    }
    await write(15)
    assert.deepEqual(await timesLeftOut(), leftOut, `a live server was expelled:\n${await compose('logs', 'ref')}`)
    t.diagnostic(`${tookMs.length} jobs; the slowest took ${Math.max(...tookMs)} ms`)

    limitTo(null)
    await compose('stop', 'client_auto')
    await waitFor(() => areEqual(publicFilesIn(dataDir)), 'equal files', MINUTE_MS)
    const lines = linesOf(publicFilesIn(dataDir), 'server-2', 'publications.jsonl')
    const stored = lines.filter(({ channel }) => channel === queue).map(({ payload }) => payload)
    assert.deepEqual(stored, [...tookMs.keys()])
  })
