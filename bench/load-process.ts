/**
 * A process that makes load on one system. Its jobs are messages from loader.ts. It is started as `node load-process.js <driver
 * module> <target as JSON> <length of a message>`.
 */
import { pathToFileURL } from 'node:url'
import type { Connection, Driver, OpenDriver, Operation, Writer } from './driver.ts'
import { measureCalls, percentile } from './load.ts'
import { type Outage, type OutageJob, timeOutage } from './outage.ts'

/** Keeps `inFlight` calls under way for `seconds`, or until `calls` have been made, spread over `connections`. */
export type LoadJob = {
  operation: Operation
  inFlight: number
  connections: number
  concurrency?: number | undefined
  seconds: number
  calls?: number
}
export type ListenJob = { listeners: number }
export type Job = LoadJob | { prepare: LoadJob } | ListenJob | OutageJob | 'heard' | 'serve' | 'clear' | 'leader'

/** Latencies in ms. */
export type Load = {
  perSecond: number
  seconds: number
  calls: number
  failed: number
  error?: string
  p50: number
  p99: number
  /** For a pipeline, the doubled outputs of this round and all earlier ones. */
  doubled?: number
}

const CONNECTING_AT_ONCE = 50
const CONCURRENCY = 1000

const [module, target, bytes] = process.argv.slice(2)
const { open } = (await import(pathToFileURL(module!).href)) as { open: OpenDriver<unknown> }
const driver: Driver = await open(JSON.parse(target!), Number(bytes))
const connections: Connection[] = []
let heard = 0
let writer: Writer | null = null

async function connect({ connections: wanted, operation, concurrency = CONCURRENCY }: LoadJob): Promise<void> {
  while (connections.length < wanted) {
    const length = Math.min(wanted - connections.length, CONNECTING_AT_ONCE)
    connections.push(...(await Promise.all(Array.from({ length }, () => driver.connect(operation, concurrency)))))
  }
}

const run = async (job: Job): Promise<Load | Outage | number | null> => {
  if (job === 'heard') return heard
  if (job === 'serve') {
    await driver.serve!()
    return 0
  }
  if (job === 'clear') {
    await driver.clear?.()
    return 0
  }
  if (job === 'leader' || 'signal' in job) {
    writer ??= await driver.connectWriter!()
    return job === 'leader' ? writer.leader : timeOutage(writer, job)
  }
  if ('listeners' in job) {
    for (let i = 0; i < job.listeners; i++) await driver.listen!(() => heard++)
    return job.listeners
  }
  await connect('prepare' in job ? job.prepare : job)
  if ('prepare' in job) {
    await connections[0]!.prepare?.(job.prepare.seconds)
    return 0
  }
  const calls = connections.slice(0, job.connections).map((connection) => connection[job.operation]!)
  const call = (i: number, lane: number) => calls[lane % calls.length]!(i)
  const { latencies, ...rest } = await measureCalls(call, job.inFlight, job.seconds, job.calls)
  const doubled = connections[0]!.doubled?.()
  return {
    ...rest,
    p50: percentile(latencies, 0.5),
    p99: percentile(latencies, 0.99),
    ...(doubled !== undefined && { doubled }),
  }
}

process.on('message', (job: Job) => {
  run(job).then(
    (result) => process.send!({ result }),
    (error: unknown) => process.send!({ error: error instanceof Error ? error.message : String(error) }),
  )
})
// The parent process has ended.
process.on('disconnect', () => process.exit())
process.send!({ result: 'ready' })
