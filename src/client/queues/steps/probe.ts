/**
 * A self-test of `Activity`, which uses V8's promise hooks and stack traces to tell whether a workflow's handler only
 * waits for the cluster, or does work of its own. No runtime documents those details, and a wrong answer could make the
 * worker abandon (*park*) a handler in the middle of its work. So once per process, this file runs sample handlers
 * whose state is known, and records in `probed` whether `Activity` has judged them correctly.
 */
import { HandlerRun, outsideRuns } from '../../closing/run.ts'
import { Activity } from './activity.ts'
import { canWatchPromises } from './promise-hooks.ts'
import { Wait } from './wait.ts'

type Begin = () => Promise<unknown>
type Handler = (wait: Begin) => Promise<unknown>

/** Each sample handler comes to a halt within this many rounds of microtasks. */
const MICROTASK_ROUNDS = 20

const work: Begin = () => new Promise(() => {})
const awaiting = async (begin: Begin): Promise<unknown> => await begin()
const returning = async (begin: Begin): Promise<unknown> => begin()

/** A handler that only waits. */
const WAITING_HANDLER: Handler = (wait) => awaiting(() => awaiting(wait))

/** Handlers that wait, and also have work that never ends. */
const WORKING_HANDLERS: readonly Handler[] = [
  (wait) => Promise.all([wait(), work()]),
  (wait) => Promise.race([awaiting(work), awaiting(wait)]),
  (wait) => Promise.allSettled([returning(wait), Promise.resolve().then(work)]),
  async (wait) => {
    void wait()
    await null
    await returning(work)
  },
  async (wait) => {
    const later = awaiting(work)
    await wait()
    await later
  },
]

/**
 * Whether work and mere waiting are recognised. Both are false until the probe has ended. It takes only microtasks, so
 * it ends before a server can answer a wait.
 */
export const probed = { seesWork: false, seesWaits: false }
let hasStarted = false

export function startProbe(): void {
  if (hasStarted || !canWatchPromises()) return
  hasStarted = true
  outsideRuns(async () => {
    try {
      probed.seesWaits = !(await seemsToWork(WAITING_HANDLER))
      probed.seesWork = !(await Promise.all(WORKING_HANDLERS.map(seemsToWork))).includes(false)
    } catch {
      // The results stay false, so the runtime counts as unknown.
    }
  })
}

async function seemsToWork(handler: Handler): Promise<boolean> {
  const run = new HandlerRun()
  const activity = new Activity(run, () => true)
  const wait: Begin = () => {
    const { promise } = new Wait('signal', 'probe')
    activity.noteStep(promise)
    return promise
  }
  try {
    activity.noteReturned(run.start(() => handler(wait)))
    for (let round = 0; round < MICROTASK_ROUNDS; round++) await null
    return activity.isWorking || activity.hasUnawaitedWork
  } finally {
    activity.stop()
  }
}
