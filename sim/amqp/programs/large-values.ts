/** Native programs send and read large values, beside older programs and an operator who erases and ends uploads. */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { WaitOptions } from '../../../src/client/calls/requests.ts'
import { CallError, type Client, type Data } from '../../../src/client/client.ts'
import { TRANSFER } from '../../../src/client/large/transfer.ts'
import { LargeValue } from '../../../src/client/large/value.ts'
import type { Large } from '../../../src/protocol/large.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { askServer } from '../cluster/compaction.ts'
import { skipAhead } from '../faults.ts'
import { checkValue, LargeLedger, payloadOf, resultOf } from '../ledger/large-values.ts'
import { fail } from '../ledger/records.ts'
import type { Program, Stage } from '../stage.ts'

const [channel, queue] = ['attachments', 'attachments']
const PIECE_BYTES = 4096
/** Some faults last longer. */
const IDLE_MS = 4000
const SETTLE_SECONDS = 90

type Scene = { stage: Stage; ledger: LargeLedger; sent: number; readTo: number }

/** Short values travel in pieces too, which keeps a run cheap. */
function inPieces(payload: unknown): unknown {
  if (typeof payload === 'number') return payload
  if (typeof payload === 'string') return new LargeValue('text', Buffer.from(payload))
  return Buffer.isBuffer(payload)
    ? new LargeValue('bytes', payload)
    : new LargeValue('json', Buffer.from(JSON.stringify(payload)))
}

/** It repeats a call with its own id after a timeout, and sometimes after a success. */
async function send(scene: Scene, client: Client): Promise<void> {
  const [{ stage, ledger }, key] = [scene, String(++scene.sent)]
  const keys = stage.random.chance(0.3) ? [key, String(++scene.sent)] : [key]
  const jobs = keys.map((key) => ({ key, payload: inPieces(payloadOf(key)) }))
  const service: string = jobs.length > 1 ? 'enqueue' : stage.random.pick(['enqueue', 'publish'])
  const data = jobs.length > 1 ? { channel, jobs } : { channel, ...jobs[0] }
  for (let isDone = false; !isDone;) {
    const options: WaitOptions = { id: `large-${key}`, isCopy: true, deadlineMs: stage.maybe(0.2, 10, 40, 150) }
    try {
      await client.call(service, data, options)
      if (ledger.withKey(key) === undefined) fail('lost', `the message with the key ${key} is not stored`)
      isDone = stage.random.chance(0.7)
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (error.code === 'full') return
      if (!error.retriable) fail('wrong', `H7: a sender gets ${error.message}`)
    }
  }
}

async function read(scene: Scene, client: Client): Promise<void> {
  const { items } = await client.call('history', { channel, after: scene.readTo })
  for (const { n, key, payload } of items) {
    checkValue(payload, payloadOf(key), n)
    if (scene.ledger.jobs.some((job) => job.n > scene.readTo && job.n < n && !job.isErased))
      fail('lost', `a reader misses a message before ${n}`)
    scene.readTo = n
    const job = scene.ledger.withKey(key)!
    void client.result(queue, n).then(
      (result) => checkValue(result, resultOf(key), n),
      (error) => job.isErased || fail('wrong', `job ${n} gives the error ${error.message}`),
    )
  }
}

/** An older release never says `large`. Its second take is prepared before the first has taken a small job. */
function takeAsOlder({ cluster, random }: Stage): void {
  const server = random.pick(cluster.servers)
  for (const max of [1, 5]) void askServer(server, 'queue.take', { queue, max })
}

async function readAsOlder({ stage, ledger }: Scene): Promise<void> {
  for (const { n, done } of ledger.jobs)
    if (done?.large && (await askServer(stage.cluster.servers[0]!, 'queue.job', { queue, n })) !== null)
      fail('wrong', `H6: an older reader gets job ${n} without its result`)
}

async function erase({ stage, ledger }: Scene): Promise<void> {
  const [{ servers }, job] = [stage.cluster, stage.random.pick(ledger.jobs.slice(-3))]
  if (job === undefined || (await askServer(servers[0]!, '(erase)', { kind: 'message', message: job.n })) === null)
    return
  const values = [
    [job.large, { channel }],
    [job.done?.large, { queue, result: true }],
  ] as [Large | undefined, Data][]
  for (const [large, source] of values) {
    const request = large && { ...source, n: job.n, upload: large.upload, piece: large.pieces[0] }
    if (request && (await askServer(stage.random.pick(servers), 'upload:read', request)))
      fail('wrong', `H4: a piece of message ${job.n} is read after its erasure`)
  }
}

async function settle(scene: Scene, client: Client): Promise<void> {
  for (let second = 0; ; second++, await sleep(1000)) {
    await read(scene, client)
    const left = scene.ledger.jobs.find(({ done, isErased }) => !done && !isErased)
    if (left === undefined) return readAsOlder(scene)
    if (second === SETTLE_SECONDS / 3 && scene.stage.ledger.cases.has('clock is wrong')) skipAhead(scene.stage)
    if (second === SETTLE_SECONDS) fail('stuck', `job ${left.n} of ${queue} is never done`)
  }
}

/** H3: the servers end the uploads of dead senders, but not that of a slow one. */
async function checkIdleUploads({ cluster }: Stage, client: Client): Promise<void> {
  const [dead, slow] = [randomUUID(), randomUUID()]
  for (const upload of [dead, slow]) await client.call('upload:begin', { upload, channel, as: 'text', bytes: 2 })
  await sleep(0.5 * IDLE_MS)
  await client.call('upload:piece', { upload: slow, index: 0, data: 'x' })
  await sleep(0.8 * IDLE_MS)
  const open = [...cluster.servers[0]!.state.queues.uploads.open.keys()]
  if (!open.includes(slow)) fail('lost', 'the upload of a slow sender is ended')
  if (open.includes(dead)) fail('unbounded', 'H3: the upload of a dead sender stays open')
}

export const largeValues: Program = async (stage) => {
  const { cluster, random } = stage
  const scene: Scene = { stage, ledger: new LargeLedger(channel), sent: 0, readTo: 0 }
  const [own, { onLine }] = [cluster.connect(), cluster.log]
  cluster.override(TRANSFER, { pieceBytes: Math.min(TRANSFER.pieceBytes, PIECE_BYTES) })
  cluster.override(LIMITS.large, { idleMs: IDLE_MS })
  cluster.log.onLine = (line) => {
    if (line.channel !== channel) onLine(line)
    else if (typeof line.payload === 'number' && random.chance(0.5)) setImmediate(takeAsOlder, stage)
    else if (line.op === 'begin' && stage.isBusy && random.chance(0.2))
      setTimeout(askServer, random.between(1, 4 * cluster.log.commitMs), random.pick(cluster.servers), 'upload:end', {
        upload: line.upload,
      })
    scene.ledger.take(line)
  }
  await own.queue(queue).set({ attempts: 0, leaseMs: 1000, backoffMs: 0 })
  stage.native(`worker of ${queue}`, async (client) => {
    for (;;) {
      const options = { name: 'w', concurrency: random.pick([1, 8]), ahead: random.chance(0.5), onError() {} }
      const worker = client.work(queue, options, async ({ n, key, payload }) => {
        // A throw in the handler would only fail the job.
        setImmediate(checkValue, payload, payloadOf(key), n)
        stage.ledger.count('large value compared')
        return resultOf(key)
      })
      await sleep(random.between(1, 3000))
      if (!stage.isBusy) return
      await worker.stop(stage.maybe(0.3, 0))
      await sleep(random.between(1, 1000))
    }
  })
  for (const act of [send, send, send, read, erase])
    stage.native(`large values: ${act.name}`, async (client) => {
      for (; stage.isBusy; await sleep(random.between(1, 2400))) await act(scene, client)
    })
  stage.favoured.push(
    'native program is killed',
    'server falls behind',
    'server installs a snapshot',
    'broker is killed',
  )
  stage.epilogues.unshift(() => settle(scene, own))
  stage.epilogues.push(() => checkIdleUploads(stage, own))
}
