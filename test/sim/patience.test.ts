/** A machine that is too slow: the servers stand still in turn. All times are virtual. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { newestView } from '../../sim/checks/duels.ts'
import { runSeed } from '../../sim/cluster/cluster.ts'
import type { Whole } from '../../sim/cluster/create.ts'
import { tellReach } from '../../sim/cluster/deputy.ts'
import { crashServer } from '../../sim/cluster/server.ts'

const BEGIN_MS = 5000
const EVERY_MS = 4000
/** A member that nobody waits for is reported after 1.5 s. A tick and some messages come on top. */
const USUAL_FAILOVER_MS = 1600
const SEEDS = [1, 2, 3]

type Slow = { withoutRef?: boolean; isIdle?: boolean; stallMs?: number }

/** Lets the servers stall in turn for `slowMs`, and runs the cluster until `endMs`. `plan` adds what a test does. */
function runSlow(seed: number, slow: Slow, slowMs: number, endMs: number, plan: (cluster: Whole) => void): void {
  const watch = (cluster: Whole): void => {
    const { world, servers, ref, clients } = cluster
    world.weather.think = 600
    if (slow.isIdle) world.schedule.after(BEGIN_MS / 2, () => clients.stop())
    if (slow.withoutRef) world.schedule.after(BEGIN_MS / 2, () => ref.kill())
    for (let turn = 0; turn * EVERY_MS < slowMs; turn++)
      world.schedule.after(BEGIN_MS + turn * EVERY_MS + world.random.between(0, 500), () => {
        servers[turn % servers.length]!.pausedUntil = world.schedule.now + (slow.stallMs ?? 1500)
      })
    plan(cluster)
  }
  assert.deepEqual(runSeed(seed, { profile: 'calm', rage: BEGIN_MS + endMs, watch }).failures, [], `seed ${seed}`)
}

/** How long the first server stays a member after it is paused for good, or killed, at `atMs`. */
function failover(seed: number, slow: Slow, slowMs: number, atMs: number, fault: 'pause' | 'kill'): number {
  let tookMs = Number.POSITIVE_INFINITY
  runSlow(seed, slow, slowMs, atMs + 8000, (cluster) => {
    const { world, servers } = cluster
    const [victim, ...others] = servers
    const look = (): void => {
      if (others[0]!.replica!.known!.members.some(({ rank }) => rank === 1)) world.schedule.after(10, look)
      else tookMs = world.schedule.now - BEGIN_MS - atMs
    }
    world.schedule.after(BEGIN_MS + atMs, () => {
      const { instance, active } = victim!.replica!
      assert.ok(active, 'the server is a member when it is struck')
      if (fault === 'pause') victim!.pausedUntil = world.schedule.now + 7000
      else {
        crashServer(cluster, victim!, true)
        for (const other of others) tellReach(cluster, other, { type: 'reach', server: instance, isReached: false })
      }
      look()
    })
  })
  return tookMs
}

const CASES: Record<string, Slow> = {
  'with clients': {},
  'without clients': { isIdle: true },
  'without ref': { withoutRef: true },
  'for longer than heartbeats may be missing': { stallMs: 3200 },
}

for (const [name, slow] of Object.entries(CASES))
  test(`servers that stall in turn soon stop expelling each other: ${name}`, () => {
    for (const seed of SEEDS) {
      const views: number[] = []
      runSlow(seed, slow, 80_000, 80_000, (cluster) => {
        for (const at of [0, 40_000, 80_000])
          cluster.world.schedule.after(BEGIN_MS + at, () => views.push(newestView(cluster)))
      })
      const [first, middle, last] = views as [number, number, number]
      assert.ok(middle > first, `seed ${seed}: the stalls are long enough to cause views`)
      assert.ok(last - middle <= 2, `seed ${seed}: views ${views}`)
    }
  })

test('a closed connection counts at once, however patient the cluster is', () => {
  for (const slow of [{}, { withoutRef: true }])
    for (const seed of SEEDS) assert.ok(failover(seed, slow, 24_000, 24_000, 'kill') < 300, `seed ${seed}`)
})

test('a patient cluster waits longer for a paused server, but less than a request may take', () => {
  for (const seed of SEEDS) {
    const tookMs = failover(seed, { stallMs: 3200 }, 40_000, 41_000, 'pause')
    assert.ok(tookMs > 3000 && tookMs < 5000, `seed ${seed}: ${tookMs} ms`)
  }
})

test('when the stalls are over, failover becomes as fast as on a cluster that had none', () => {
  for (const seed of SEEDS) {
    assert.ok(failover(seed, {}, 0, 0, 'pause') < USUAL_FAILOVER_MS, `seed ${seed}, without stalls`)
    assert.ok(failover(seed, {}, 24_000, 100_000, 'pause') < USUAL_FAILOVER_MS, `seed ${seed}, after them`)
  }
})
