/**
 * Python runs the random programs of sim/amqp/handlers against a real node, and their reference judges the effects.
 * Where workers of several libraries share the queues, each replays what the others have cancelled.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { drawProgram, type Program, signalsOf } from '../../../sim/amqp/handlers/program.ts'
import { CHILDREN, ROOTS, type Scene, STEPS, startWorkers, type Task } from '../../../sim/amqp/handlers/real.ts'
import { checkOrder, mayHang, type Outcome, outcomesOf } from '../../../sim/amqp/handlers/reference.ts'
import type { Client } from '../../../sim/amqp/programs/jobs/scene.ts'
import { createRandom } from '../../../sim/random.ts'
import { CallError, connect } from '../../../src/client/client.ts'
import { CHECKOUT, PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { watch } from '../processes/broker-harness.ts'

const WORKERS = join(CHECKOUT, 'clients/python/tests/random_handlers.py')
const WORKFLOWS = 40
const LIMIT_MS = 120_000
const FIRST_SEED = Number(process.env.SEED ?? 1)
const OUTCOMES: Partial<Record<string, Outcome>> = { done: 'done', dead: 'failed', dropped: 'cancelled' }

type Library = 'threads' | 'asyncio' | 'Node'
type Noted = { event: 'begins' | 'lands' | 'completes'; path: string; id: string; at: number }

/** The workflow may just have ended, or its wait may have timed out. */
function unlessLate(error: unknown): void {
  if (!(error instanceof CallError && ['not_found', 'expired'].includes(error.code))) throw error
}

/** The handlers for Node need only the time of a simulated stage. */
function createScene(): Scene {
  const scheduler = {
    get now() {
      return Date.now()
    },
  }
  const stage = { cluster: { scheduler, note() {} }, ledger: { count() {} } } as unknown as Scene['stage']
  const maps = { world: new Map(), keys: new Map(), acted: new Map(), sent: new Map() }
  return { stage, ...maps, waitsBegun: new Map(), timeouts: new Map(), expiredLeases: new Set() }
}

function addEffectsOfPython({ world, keys }: Scene, ledger: string): void {
  for (const line of readFileSync(ledger, 'utf8').split('\n').slice(0, -1)) {
    const { event, path, id, at }: Noted = JSON.parse(line)
    const trace = world.get(path) ?? { beganAt: at, landedAt: 0, wasCompleted: false }
    world.set(path, trace)
    if (event === 'begins') trace.beganAt = Math.min(trace.beganAt, at)
    else if (event === 'lands') trace.landedAt = Math.max(trace.landedAt, at)
    else trace.wasCompleted = true
    assert.equal(id, keys.get(path) ?? id, `the key of ${path}`)
    keys.set(path, id)
  }
  assert.equal(new Set(keys.values()).size, keys.size, 'two effects have one key')
}

/** Starts a workflow, and signals and perhaps cancels it until it has ended. @returns what judges it */
async function use(scene: Scene, client: Client, seed: number): Promise<() => Outcome> {
  const [random, roots, id] = [createRandom(seed), client.workflow<Task>(ROOTS), `w${seed}:`]
  const program: Program = drawProgram(random)
  const deadlineMs = random.chance(0.2) ? random.pick([0, 900, 3000]) : undefined
  const cancelsAt = mayHang(program) || random.chance(0.4) ? Date.now() + random.between(0, 6000) : undefined
  await roots.start(id, { program, path: id }, { deadlineMs })
  for (const end = Date.now() + LIMIT_MS; ; await sleep(random.between(200, 1200))) {
    const status = (await roots.get(id, { content: false }))!
    const story = `${id} ${JSON.stringify({ program, status })}`
    const outcome = OUTCOMES[status.state]
    assert.ok(!status.diverged && Date.now() < end, story)
    if (outcome !== undefined)
      return () => {
        const allowed = outcomesOf(scene.world, [program, id], (cancelsAt ?? deadlineMs) !== undefined)
        const effects = [...scene.world.keys()].filter((path) => path.startsWith(id))
        assert.ok(
          allowed.some((one) => (one === 'spoilt' ? 'failed' : one) === outcome),
          `${outcome} after ${effects}; allowed: ${allowed}; ${story}`,
        )
        checkOrder(scene.world, [program, id])
        return outcome
      }
    if (cancelsAt !== undefined && Date.now() > cancelsAt) await roots.cancel(id).catch(unlessLate)
    for (const name of signalsOf(program).filter(() => random.chance(0.3))) {
      const value = `value ${scene.sent.size}`
      // A worker sees only a part of a workflow's life here, so it cannot judge whether a signal was late.
      scene.sent.set(value, { at: 0, answeredAt: Number.POSITIVE_INFINITY })
      await roots.signal(id, name, value).catch(unlessLate)
    }
    // A parent waits for an operator if the child that it has cancelled dies in its clean-up.
    for (const { n } of status.waits_for?.filter(({ queue }) => queue === CHILDREN) ?? [])
      if ((await client.queue(CHILDREN).get(n!))?.state === 'dead') await client.queue(CHILDREN).drop(n!)
  }
}

async function play(t: TestContext, libraries: Library[], firstSeed: number): Promise<void> {
  const ledger = join(temporaryFolder(t), 'ledger')
  writeFileSync(ledger, '')
  const cluster = await startCluster({ servers: 1, bots: 0 })
  const broker = cluster.config.brokerUrls[0]!
  const client = connect({ broker })
  t.after(() => client.close(0).then(() => cluster.stop()))
  await cluster.ready
  const settings = { attempts: 0, backoffMs: 0 }
  for (const queue of [client.workflow(ROOTS), client.workflow(CHILDREN), client.queue(STEPS)])
    await queue.set(settings)
  const scene = createScene()
  const outputs: (() => string)[] = []
  for (const library of libraries.filter((one) => one !== 'Node')) {
    const { child, output } = watch(spawn(PYTHON, [WORKERS, library, broker, ledger], { env: PYTHON_ENV }))
    t.after(() => child.kill('SIGKILL'))
    await waitFor(() => output().includes('working'), output, LIMIT_MS)
    outputs.push(output)
  }
  if (libraries.includes('Node')) startWorkers(scene, client)
  const judges = await Promise.all(Array.from({ length: WORKFLOWS }, (_, at) => use(scene, client, firstSeed + at)))
  for (const queue of [CHILDREN, STEPS]) {
    const { waiting, delayed, leased } = await client.queue(queue).counts()
    assert.equal(waiting + delayed + leased, 0, `a job of ${queue} has outlasted its workflow`)
  }
  addEffectsOfPython(scene, ledger)
  const outcomes = judges.map((judge) => judge())
  assert.ok(outcomes.includes('done') && outcomes.includes('cancelled'))
  for (const output of outputs) assert.doesNotMatch(output(), /does not expect|cannot follow|Traceback/)
}

const TEAMS: Library[][] = [['threads'], ['asyncio'], ['threads', 'asyncio', 'Node']]

test('random handlers have only effects that the reference allows', {
  skip: packageIsMissing(),
  concurrency: true,
}, async (t) => {
  await Promise.all(
    TEAMS.map((team, at) => t.test(`in ${team.join(', ')}`, (t) => play(t, team, FIRST_SEED + at * WORKFLOWS))),
  )
})
