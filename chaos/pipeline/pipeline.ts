/** A pipeline of two steps that runs during the faults: it sends jobs at a steady rate, and follows their progress. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../src/client/client.ts'
import type { Chance } from '../chance.ts'
import { startLiving } from './living.ts'
import { CHANNELS, type Outputs, QUEUES } from './outputs.ts'
import { LEASE_MS, startWorkers } from './workers.ts'

export type PipelineOptions = {
  brokers: string[]
  /** null: a few jobs a second, until `calm`. */
  jobs: number | null
  /** Whether no fault of the run may cost a living worker its lease. A wrong clock or a partition may. */
  sparesLiving: boolean
  chance: Chance
  log(line: string): void
}

export type Pipeline = {
  /** Aborted when a fixed number of jobs has passed, or has stood still for too long. */
  over: AbortSignal
  failures: readonly string[]
  sent(): number
  /** Sends no more jobs, and leaves the workers in peace. */
  calm(): void
  /** Waits until all jobs that were sent have passed, and stops the workers. */
  finish(): Promise<void>
  describe(outputs: Outputs): string
}

const BEAT_MS = 200
const JOBS_PER_BEAT = { fixed: 120, open: 20 }
const MOST_UNANSWERED = 3000
const STILL_LIMIT_MS = 120_000
const REPORT_EVERY = 10_000

export async function startPipeline({ brokers, jobs, sparesLiving, chance, log }: PipelineOptions): Promise<Pipeline> {
  const client = connect({ broker: brokers })
  const patient = { deadlineMs: 60_000 }
  for (const queue of QUEUES)
    await client.call('queue.set', { queue, lease_ms: LEASE_MS, backoff_ms: 0, attempts: 1000 }, patient)
  await client.call('channel', { channel: CHANNELS[2] }, patient)

  const failures: string[] = []
  const onFailure = (what: string): void => void failures.push(what)
  const [calm, over] = [new AbortController(), new AbortController()]
  const workers = startWorkers({ brokers, chance, calm: calm.signal, log, onFailure })
  const stopLiving = sparesLiving ? await startLiving(client, brokers, onFailure) : null
  let living = ''
  let [sent, unanswered, passed] = [0, 0, 0]

  async function send(): Promise<void> {
    const perBeat = jobs === null ? JOBS_PER_BEAT.open : JOBS_PER_BEAT.fixed
    for (; !calm.signal.aborted && sent !== jobs; await sleep(BEAT_MS))
      for (let i = 0; i < perBeat && sent !== jobs && unanswered < MOST_UNANSWERED; i++) {
        const payload = sent++
        unanswered++
        void client
          .call('enqueue', { channel: CHANNELS[0], payload }, { deadlineMs: Number.POSITIVE_INFINITY })
          .catch((error: Error) => onFailure(`job ${payload} was refused: ${error.message}`))
          .finally(() => unanswered--)
      }
  }

  /** @returns false if no job has passed for too long */
  async function follow(isOver: () => boolean): Promise<boolean> {
    for (let movedAt = Date.now(); !isOver(); await sleep(BEAT_MS)) {
      const reply = await client.call('queues', {}).catch(() => null)
      const done = reply?.queues.find(({ queue }) => queue === QUEUES.at(-1))?.done ?? 0
      if (Math.floor(done / REPORT_EVERY) > Math.floor(passed / REPORT_EVERY)) log(`${done} jobs have passed`)
      if (done > passed) [passed, movedAt] = [done, Date.now()]
      if (Date.now() - movedAt > STILL_LIMIT_MS) return false
    }
    return true
  }

  void send()
  if (jobs !== null)
    void follow(() => passed >= jobs || calm.signal.aborted).then((hasMoved) => {
      if (!hasMoved) onFailure(`the pipeline stood still for ${STILL_LIMIT_MS / 1000} s`)
      over.abort()
    })

  return {
    over: over.signal,
    failures,
    sent: () => sent,
    calm: () => calm.abort(),
    async finish() {
      const hasPassed = await follow(() => passed >= sent && unanswered === 0)
      await workers.stop()
      if (stopLiving !== null) living = `\n${await stopLiving()}`
      await client.close(0)
      if (!hasPassed) throw new Error(`only ${passed} of ${sent} have`)
    },
    describe: ({ missing, doubled, madeUp, repeated }) =>
      `pipeline: ${sent} jobs; without an output ${missing}, with several ${doubled}, made up ${madeUp}
${workers.describe()}, ${repeated} repeated attempts${living}`,
  }
}
