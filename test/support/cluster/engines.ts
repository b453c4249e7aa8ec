/** The list of engines, for tests and benchmarks that run on each of them. */
import { after, before, suite } from 'node:test'
import { isMissing } from '../hostile/tools.ts'
import { type Cluster, startCluster } from './cluster.ts'
import { startEtcd } from './etcd.ts'
import { rabbitIsMissing, startRabbit } from './rabbitmq.ts'

/** A running log. `url` is the value for LOG_URL. */
export type TestLog = { url: string; nodes: { pid(): number }[]; stop(): Promise<void> }
export type TestEngine = {
  name: 'built-in' | 'etcd' | 'rabbitmq'
  isMissing(): string | false
  /** @param segmentBytes the size of a stream's files */
  startLog(nodes: number, segmentBytes?: number): Promise<TestLog>
}

/** With this size a test crosses many ends of files, where RabbitMQ's offsets have gaps. */
const SMALL_SEGMENT_BYTES = 50_000

export const ENGINES: readonly TestEngine[] = [
  { name: 'built-in', isMissing: () => false, startLog: async () => ({ url: '', nodes: [], stop: async () => {} }) },
  { name: 'etcd', isMissing: () => isMissing('etcd'), startLog: startEtcd },
  {
    name: 'rabbitmq',
    isMissing: rabbitIsMissing,
    async startLog(nodes, segmentBytes) {
      const rabbit = await startRabbit({ nodes })
      const policy = JSON.stringify({ 'stream-max-segment-size-bytes': segmentBytes })
      if (segmentBytes !== undefined) await rabbit.nodes[0]!.control('set_policy', 'segments', '.*', policy)
      return { ...rabbit, url: `amqp://${rabbit.nodes.map(({ port }) => `127.0.0.1:${port}`).join()}` }
    },
  },
]

type Setting = {
  /** Receives an engine's cluster when it is ready, before the tests run. */
  prepare(cluster: Cluster): unknown
  env?: Record<string, string>
}

/** Defines the same tests once for each engine. The tests of an engine share one cluster. */
export function onEachEngine({ prepare, env }: Setting, define: (engine: TestEngine) => void): void {
  for (const engine of ENGINES)
    suite(`on the engine ${engine.name}`, { skip: engine.isMissing() }, () => {
      let log: TestLog | undefined
      let cluster: Cluster | undefined
      before(async () => {
        log = await engine.startLog(1, SMALL_SEGMENT_BYTES)
        cluster = await startCluster({ env: { ...env, LOG_URL: log.url } })
        await cluster.ready
        await prepare(cluster)
      })
      define(engine)
      after(async () => {
        try {
          await cluster?.stop()
        } finally {
          await log?.stop()
        }
      })
    })
}
