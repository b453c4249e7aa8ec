/** Workflows that pass between Python's threads, asyncio and Node, while workers and the node are killed. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, type RunContext } from '../../../src/client/client.ts'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { watch } from '../processes/broker-harness.ts'

/** The ids of runs and the names of steps depend on it. */
const NAME = 'años 😀'
const WORKFLOWS = 12
const TURNS = 12
/** After so many calls of functions, a worker is killed. */
const CALLS_PER_WORKER = 40

/** `value` is new in each call, and `previous` is the value that the handler has got from the run before. */
type Call = { workflow: string; turn: number; id: string; value: string; previous: string | null }
/** The values of the runs so far. A workflow begins again halfway. */
type Values = string[]

const PRELUDE = `
import asyncio, json, sys, time, uuid
import compasso, compasso.aio
broker, name, ledger = sys.argv[1:]
def note(job, values, run):
    call = {"workflow": job.id, "turn": len(values), "id": run.id, "value": uuid.uuid4().hex}
    with open(ledger, "a") as file:
        file.write(json.dumps({**call, "previous": values[-1] if values else None}) + "\\n")
    return call["value"]
`
const THREADS = `
client = compasso.Client(broker)
def handle(job):
    values = list(job.payload)
    while len(values) < ${TURNS}:
        value = job.run("é", lambda run: (note(job, values, run), time.sleep(0.02))[0])
        values.append(job.step("echo", client.queue("echo"), value))
        job.race(lambda: job.wait_for("never"), lambda: job.sleep("pause", 20))
        if len(values) == ${TURNS / 2}:
            job.begin_again(values)
    return values
client.workflow(name).work(handle, concurrency=8).wait()
`
const ASYNCIO = `
client = compasso.aio.Client(broker)
async def handle(job):
    values = list(job.payload)
    while len(values) < ${TURNS}:
        value = await job.run("é", lambda run: asyncio.sleep(0.02, note(job, values, run)))
        values.append(await job.step("echo", client.queue("echo"), value))
        await job.race(job.wait_for("never"), job.sleep("pause", 20))
        if len(values) == ${TURNS / 2}:
            job.begin_again(values)
    return values
async def main():
    await client.workflow(name).work(handle, concurrency=8).wait()
asyncio.run(main())
`

test('no recorded run happens twice, when workers and the node are killed', { skip: packageIsMissing() }, async (t) => {
  const ledger = join(temporaryFolder(t), 'ledger')
  writeFileSync(ledger, '')
  const readCalls = (): Call[] =>
    readFileSync(ledger, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line))
  let cluster = await startCluster({ servers: 1, bots: 0 })
  const broker = cluster.config.brokerUrls[0]!
  const client = connect({ broker })
  t.after(async () => {
    await client.close(0)
    await cluster.stop()
  })
  await cluster.ready
  const workflows = client.workflow<Values, Values>(NAME)
  const echo = client.queue<string, string>('echo')
  await Promise.all([workflows.set({ leaseMs: 2000, backoffMs: 0, attempts: 0 }), echo.set({ leaseMs: 2000 })])
  echo.work({ concurrency: 8 }, (job) => job.payload)
  const ids = Array.from({ length: WORKFLOWS }, (_, index) => `workflow ${index}`)
  for (const id of ids) await workflows.start(id, [])

  for (const program of [THREADS, ASYNCIO]) {
    const start = readCalls().length
    const words = ['-c', PRELUDE + program, broker, NAME, ledger]
    const { child, output } = watch(spawn(PYTHON, words, { env: PYTHON_ENV }))
    t.after(() => child.kill('SIGKILL'))
    await waitFor(() => readCalls().length >= start + CALLS_PER_WORKER / 2, output, 60_000)
    await cluster.killAll()
    const beforeRestart = readCalls().length
    const { dataDir, portOffset } = cluster
    cluster = await startCluster({ servers: 1, bots: 0, dataDir, portOffset })
    await waitFor(() => readCalls().length >= beforeRestart + CALLS_PER_WORKER / 2, output, 60_000)
    child.kill('SIGKILL')
    await once(child, 'close')
    assert.doesNotMatch(output(), /does not expect|cannot follow|Traceback/)
  }

  workflows.work({ concurrency: 8 }, async (job) => {
    const values = [...job.payload]
    const note = ({ id }: RunContext): string => {
      const call = { workflow: job.id, turn: values.length, id, value: randomUUID(), previous: values.at(-1) ?? null }
      appendFileSync(ledger, `${JSON.stringify(call)}\n`)
      return call.value
    }
    while (values.length < TURNS) {
      values.push(await job.step('echo', echo, await job.run('é', note)))
      await job.race(
        () => job.waitFor('never'),
        () => job.sleep('pause', 20),
      )
      if (values.length === TURNS / 2) return job.beginAgain(values)
    }
    return values
  })
  for (const id of ids) {
    const values = await workflows.result(id, { signal: AbortSignal.timeout(60_000) })
    const calls = readCalls().filter(({ workflow }) => workflow === id)
    assert.equal(values.length, TURNS)
    for (const [turn, value] of values.entries()) {
      const own = calls.filter((call) => call.turn === turn)
      assert.equal(own.at(-1)!.value, value, 'a function was called after its value was recorded')
      assert.deepEqual([...new Set(own.map(({ previous }) => previous))], [values[turn - 1] ?? null])
      assert.equal(new Set(own.map((call) => call.id)).size, 1)
    }
    assert.equal(new Set(calls.map((call) => call.id)).size, TURNS)
  }
  assert.equal((await echo.counts()).done, WORKFLOWS * TURNS)
  t.diagnostic(`${readCalls().length - WORKFLOWS * TURNS} unrecorded calls were repeated`)
})

/** Its first wait loses a race unnoticed, and gets the signal that the second one needs. */
const LOSER = `
async def handle(job):
    await job.race(job.wait_for("note"), job.sleep("pause", 0))
    await job.run("send", lambda run: flows.signal(job.id, "note", "from Python"))
    heard = await job.wait_for("note")
    job.progress("heard")
    await job.wait_for("end")
    return heard
flows = compasso.aio.Client(broker).workflow(name)
async def main():
    await flows.work(handle).wait()
asyncio.run(main())
`

test('each library replays a workflow in which the other has kept a signal', {
  skip: packageIsMissing(),
}, async (t) => {
  const cluster = await startCluster({ servers: 1, bots: 0 })
  const broker = cluster.config.brokerUrls[0]!
  const client = connect({ broker, log: { warn() {} } })
  t.after(async () => {
    await client.close(0)
    await cluster.stop()
  })
  await cluster.ready
  const flows = client.workflow(NAME)
  await flows.set()
  const startNode = () =>
    flows.work(async (job) => {
      await job.race(
        async () => job.waitFor('note'),
        () => job.sleep('pause', 0),
      )
      await job.run('send', () => flows.signal(job.id, 'note', 'from Node'))
      const heard = await job.waitFor('note')
      job.progress('heard')
      await job.waitFor('end')
      return heard
    })
  const awaitsEnd = async (id: string) => {
    const status = await flows.get(id)
    return status?.progress === 'heard' && status.parked !== undefined
  }
  const node = startNode()
  await flows.start('a', null)
  await waitFor(() => awaitsEnd('a'), 'Node to park', 60_000)
  await node.stop()

  const { child, output } = watch(spawn(PYTHON, ['-c', PRELUDE + LOSER, broker, NAME, ''], { env: PYTHON_ENV }))
  t.after(() => child.kill('SIGKILL'))
  await Promise.all([flows.signal('a', 'end'), flows.start('b', null)])
  await waitFor(() => awaitsEnd('b'), output, 60_000)
  assert.equal(await flows.result('a', { signal: AbortSignal.timeout(60_000) }), 'from Node')
  child.kill('SIGTERM')
  await once(child, 'close')

  startNode()
  await flows.signal('b', 'end')
  assert.equal(await flows.result('b', { signal: AbortSignal.timeout(60_000) }), 'from Python')
})
