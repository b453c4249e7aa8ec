/**
 * Checks that `Activity` reads this runtime's promise hooks and stacks correctly, by watching handlers whose state is
 * known. No runtime documents those details, and a wrong reading could park a job during its own work.
 */
import { HandlerRun, outsideRuns } from '../../closing/run.ts'
import { Activity } from './activity.ts'
import { canWatchPromises } from './promise-hooks.ts'
import { Wait } from './wait.ts'

type Begin = () => Promise<unknown>
type Handler = (wait: Begin) => Promise<unknown>

/** No handler below needs more rounds of microtasks to come to a halt. */
const ROUNDS = 20

const work: Begin = () => new Promise(() => {})
const awaiting = async (begin: Begin): Promise<unknown> => await begin()
const returning = async (begin: Begin): Promise<unknown> => begin()

const WAITING: Handler = (wait) => awaiting(() => awaiting(wait))

const WORKING: readonly Handler[] = [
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

/** Both are false until the probe has ended. It takes only microtasks, so it ends before a server answers a wait. */
export const probed = { seesWork: false, seesWaits: false }
let hasStarted = false

export function startProbe(): void {
  if (hasStarted || !canWatchPromises()) return
  hasStarted = true
  outsideRuns(async () => {
    try {
      probed.seesWaits = !(await seemsToWork(WAITING))
      probed.seesWork = !(await Promise.all(WORKING.map(seemsToWork))).includes(false)
    } catch {
      // The runtime counts as unknown.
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
    for (let round = 0; round < ROUNDS; round++) await null
    return activity.isWorking || activity.hasLooseWork
  } finally {
    activity.stop()
  }
}
