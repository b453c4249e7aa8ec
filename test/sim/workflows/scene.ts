/** Tests of workers and steps in virtual time. Import this before anything from `src`. */
import '../../../sim/virtual/seam.ts'
import type { Cluster, ClusterOptions } from '../../../sim/amqp/cluster/cluster.ts'
import { type FullClient, JobError, type QueueSettings, type StepOptions } from '../../../src/client/client.ts'
import { aborted } from '../../../src/platform/base/waiting.ts'
import { virtualTest } from '../../support/virtual.ts'

function sceneOf(cluster: Cluster, client: FullClient) {
  const story = (queue: string, n: number) => client.call('queue.job', { queue, n })
  return {
    cluster,
    client,
    story,
    async queue(name: string, settings: QueueSettings = {}) {
      await client.queue(name).set({ backoffMs: 0, ...settings })
      return client.queue(name)
    },
    /** Makes a queue of workflows. Its `add` starts one under a new id. */
    async flows(name: string, settings: QueueSettings = {}) {
      const workflow = client.workflow(name)
      await workflow.set({ backoffMs: 0, ...settings })
      let started = 0
      const add = (payload: unknown, options?: StepOptions) => workflow.start(`id ${++started}`, payload, options)
      return { ...workflow, add }
    },
    /** As in `dead 1`: a job's state and its attempt. */
    fate: (queue: string, n: number) => story(queue, n).then(({ state, attempt }) => [state, attempt].join(' ')),
    counts: async (queue: string) => (await client.call('queues', { queue })).queues[0]!,
    messages: async (channel: string) => (await client.call('history', { channel, limit: 1000 })).items,
    retry: (queue: string, n: number) => client.call('queue.retry', { queue, jobs: [n] }),
    drop: (queue: string, n: number) => client.call('queue.drop', { queue, jobs: [n] }),
    warnings: () => cluster.trace.join('\n'),
  }
}

export const workflowTest = (
  title: string,
  body: (scene: ReturnType<typeof sceneOf>) => Promise<unknown>,
  options: ClusterOptions = {},
) => virtualTest(title, options, ({ cluster, client }) => body(sceneOf(cluster, client)))

export const numbers = (length: number) => Array.from({ length }, (_, i) => i)

export const QUIET = { concurrency: 10, onError() {} }

export function decline(): never {
  throw new JobError('declined', { final: true })
}

/** The function of a run or step that ends only by its signal. */
export const hang = ({ signal }: { signal: AbortSignal }): Promise<never> =>
  aborted(signal).then(() => Promise.reject(signal.reason))
