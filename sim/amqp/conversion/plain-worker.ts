/** Runs plain parents through raw requests, as a library with steps in plain queues does. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Data } from '../../../src/client/client.ts'
import type { RecordEntry } from '../../../src/protocol/records.ts'
import { stepPrefix } from '../../../src/protocol/steps.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Stage } from '../stage.ts'
import { type Operation, tellStory } from './story.ts'

type Client = ReturnType<Cluster['connect']>
type Held = { queue: string; n: number; lease: number }

/** Ends an attempt with these fields of `queue.finish`. */
class GivenBack extends Error {
  readonly outcome: Data

  constructor(outcome: Data) {
    super('the job is given back')
    this.outcome = outcome
  }
}

type Habits = {
  /** Whether the worker names the dead steps from which it goes on. */
  reportsCaught: boolean
  /** Whether a fallback gets no link, as at the limit of links. Its parent then dies. */
  lacksLink(): boolean
}

async function attempt(
  client: Client,
  held: Held,
  payload: Operation[],
  { reportsCaught, lacksLink }: Habits,
): Promise<Data> {
  const { queue, n } = held
  const call = (service: string, fields: Data = {}): Promise<Data> => client.call(service, { ...held, ...fields })
  const received: number[] = []
  const counts = new Map<string, number>()
  const begin = (service: string, fields: Data): Promise<Data> =>
    call(service, reportsCaught ? { ...fields, received } : fields)
  const outcomeOf = async (isMeant: (entry: RecordEntry) => boolean): Promise<RecordEntry> => {
    const { entries, ends, stale } = await call('workflow:record')
    const entry = (entries as RecordEntry[]).find(isMeant)
    if (stale || entry === undefined) throw new GivenBack({ released: [n] })
    if (entry.state === 'open') throw new GivenBack({ parked: [{ n, after: ends }] })
    return entry
  }
  const wait = async (kind: string, name: string, ms?: number): Promise<unknown> => {
    const index = counts.get(name) ?? 0
    counts.set(name, index + 1)
    await begin('wait:add', { waits: [{ kind, name, index, ms }] })
    // The first signal has ended this wait too. To go on from it would pay twice before any conversion.
    if (kind === 'signal' && index > 0) throw new GivenBack({ postponed: [{ n, delay_ms: 1000 }] })
    return (await outcomeOf((entry) => entry.kind === kind && entry.index === index)).result
  }
  const step = async (name: string, to: string, payload: unknown): Promise<unknown> => {
    const dedupe = stepPrefix(n, queue) + name
    if (name.startsWith('second card') && lacksLink()) {
      await client.call('enqueue', { channel: to, dedupe, payload })
      throw new GivenBack({ failed: [{ n, error: 'a bug', final: true }] })
    }
    await begin('step:add', { to, jobs: [{ dedupe, payload }] })
    const entry = await outcomeOf((one) => one.dedupe === dedupe)
    if (entry.state === 'done') return entry.result
    received.push(entry.n!)
    throw new CallError('job_dead', `job ${entry.n} of queue "${to}" is dead`, false)
  }
  try {
    const result = await tellStory({
      payload,
      step,
      sleep: (name, ms) => wait('sleep', name, ms),
      waitFor: (name) => wait('signal', name),
    })
    return { done: [{ n, result }] }
  } catch (error) {
    if (error instanceof GivenBack) return error.outcome
    const isFinal = error instanceof CallError && ['job_dead', 'already_exists'].includes(error.code)
    if (!isFinal) throw error
    return { failed: [{ n, error: error.description, final: true }] }
  }
}

/** Works until `isOver`, or until the queue has workflows. */
export async function workPlainly(
  { random }: Stage,
  client: Client,
  queue: string,
  { isOver, mayLackLinks }: { isOver(): boolean; mayLackLinks(): boolean },
): Promise<void> {
  const habits = { reportsCaught: random.chance(0.5), lacksLink: () => mayLackLinks() && random.chance(0.4) }
  while (!isOver())
    try {
      const { lease, jobs } = await client.call('queue.take', { queue, waits: true, wait_ms: 200 })
      const [job] = jobs
      if (job === undefined) await sleep(10)
      else {
        const held = { queue, n: job.n, lease: lease! }
        const outcome = await attempt(client, held, job.payload as Operation[], habits)
        await client.call('queue.finish', { queue, lease, ...outcome })
      }
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (error.reason === 'wrong_kind') return
      if (!error.retriable && error.code !== 'lease_lost') throw error
    }
}
