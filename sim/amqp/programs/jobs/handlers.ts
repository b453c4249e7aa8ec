/** The kinds of jobs, and the worker that runs them. */
import { CallError, JobError, type Worker } from '../../../../src/client/client.ts'
import { Violation } from '../../../checks/violation.ts'
import { FOLLOW_UPS } from '../../ledger/jobs/fates.ts'
import { waitId } from '../../ledger/jobs/records.ts'
import { checkCalmStart } from '../../ledger/jobs/runs.ts'
import type { Contender } from '../../ledger/jobs/waits.ts'
import { fail } from '../../ledger/records.ts'
import { type Client, DAY_MS, isCalm, type Scene, unless, WORKFLOW_QUEUES } from './scene.ts'
import { type Context, isTimeOut, Witness } from './witness.ts'

type Script = (witness: Witness, ms: number) => Promise<unknown>

const YES: Contender = { kind: 'signal', name: 'yes' }
const NO: Contender = { kind: 'signal', name: 'no' }
const SLEEP: Contender = { kind: 'sleep', name: 'limit' }
const STEP: Contender = { kind: 'step', name: 'quote' }
const LONGEST_WORK_MS = 150
/** The errors with which an attempt may end. */
const EXPECTED = ['lease_lost', 'job_dead', 'job_dropped', 'expired', 'wait_timeout', 'timeout']

/** The loser may end while it is being cancelled. The last sleep causes a replay. */
const race =
  (one: Contender, other: Contender): Script =>
  async (witness, ms) => {
    await (witness.job.n % 2 === 0 ? witness.race(one, other) : witness.race(other, one))
    await witness.work(witness.job.n % 3 === 0 ? 250 : 5)
    await witness.sleep('afterwards', ms)
  }

/** These have steps only in `chores`, so they can be steps themselves. */
const INNER: Readonly<Record<string, Script>> = {
  leaf: (witness, ms) => witness.work(Math.min(ms / 10, LONGEST_WORK_MS)),
  async naps(witness, ms) {
    for (let round = 0; round < 2; round++) await witness.sleep('nap', ms)
  },
  /** A step, a wait and a sleep share one name. */
  async approval(witness, ms) {
    await witness.step('yes', 'chores')
    await witness.job.all(
      () => witness.waitFor('yes'),
      () => witness.sleep('yes', ms),
    )
  },
  async reminders(witness, ms) {
    for (let round = 0; ; round++) {
      try {
        return await witness.waitFor('yes', round < 2 ? ms : 9 * DAY_MS)
      } catch (error) {
        if (!isTimeOut(error)) throw error
      }
      await witness.step(`reminder ${round}`, 'chores')
    }
  },
  async deadline(witness, ms) {
    try {
      await witness.waitFor('yes', ms)
    } catch (error) {
      if (isTimeOut(error) && witness.isCurrent) witness.run.uncaught = waitId('signal', 'yes')
      throw error
    }
  },
  vote: race(YES, NO),
  offer: race(YES, SLEEP),
  quote: race(STEP, SLEEP),
  veto: race(STEP, NO),
  fan: (witness, delayMs) =>
    Promise.all([{}, { key: 'a' }, { delayMs }].map((options, i) => witness.step(`${i}`, 'chores', 'leaf', options))),
  async fallback(witness) {
    await witness.step('first card', 'chores', 'declined').catch(unless('job_dead'))
    await witness.step('second card', 'chores')
  },
  async unawaited(witness, ms) {
    void witness.begin('later', 'chores', 'declined', { delayMs: 2 * ms })
    void witness.job.sleep('never', DAY_MS)
    await witness.work(30)
  },
}

export const INNER_KINDS = Object.keys(INNER)

const SCRIPTS: Readonly<Record<string, Script>> = {
  ...INNER,
  async nested(witness) {
    const kinds = [INNER_KINDS[witness.job.n % INNER_KINDS.length]!, 'unawaited']
    await Promise.all(kinds.map((kind, i) => witness.step(`${i}`, 'parts', kind)))
    if (witness.job.n % 3 > 0) await witness.waitFor('no')
  },
  // These two are plain jobs.
  async throttled(witness, ms) {
    const { random } = witness.scene.stage
    if (witness.run.job.runs.length > 2) return
    try {
      witness.postpone(ms, random.chance(0.6))
    } catch (error) {
      if (random.chance(0.5)) throw random.pick([error, new JobError('after a postponement', { final: true })])
    }
  },
  async declined({ run }) {
    if (run.job.runs.length === 1) throw new JobError('declined', { final: true })
  },
  // The rest are for stories.
  sleeper: (witness) => witness.sleep('night', DAY_MS),
  patient: (witness) => witness.waitFor('yes'),
  delegate: (witness, delayMs) => witness.step('out', 'side', 'leaf', { delayMs }).catch(unless('job_dead')),
  cycle: (witness) => witness.step('out', 'back', 'return', { delayMs: 500 }),
  return: (witness) => witness.step('home', 'front', 'leaf', { key: 'cycle' }),
}

async function handle(witness: Witness): Promise<number> {
  const { scene, job, run } = witness
  const { stage, ledger } = scene
  if (job.attempt !== run.attempt && witness.isCurrent)
    fail('wrong', `${run.job} is in attempt ${job.attempt}, and has used only ${run.attempt - 1}`)
  if (isCalm(scene)) checkCalmStart(run, ledger.retriedAt)
  run.hasFollowUp = job.n % 2 === 0 && !run.job.queue.settings.workflow
  if (run.hasFollowUp) job.send(FOLLOW_UPS, { n: job.n })
  await SCRIPTS[job.payload.kind]!(witness, job.payload.ms)
  if (stage.isBusy && stage.random.chance(0.1)) throw new JobError('by chance', { final: stage.random.chance(0.3) })
  run.hasReturned = true
  run.wasAborted = job.signal.aborted
  return job.n
}

type Options = { concurrency: number; ahead?: boolean }

export function startWorker(scene: Scene, client: Client, queue: string, options: Options): Worker {
  const { scheduler } = scene.stage.cluster
  const onError = (error: unknown, { n }: { n: number }): void => {
    const job = scene.ledger.jobs.get(n)!
    const isExpected = error instanceof JobError || (error instanceof CallError && EXPECTED.includes(error.code))
    if (!isExpected) scheduler.fail(new Violation(`wrong: ${job} fails with ${error}`))
  }
  const handler = async (job: unknown): Promise<number> => {
    try {
      return await handle(new Witness(scene, client, job as Context))
    } catch (error) {
      // The library would take it for a failure of the job.
      if (error instanceof Violation) scheduler.fail(error)
      throw error
    }
  }
  const common = { name: 'w', concurrency: options.concurrency, onError }
  if (WORKFLOW_QUEUES.includes(queue)) return client.workflow(queue).work(common, handler)
  return client.work(queue, { ...common, ...options }, handler)
}
