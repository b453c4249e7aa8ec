/** The thread of builds and surveys. See threads.ts. */
import { constants, setPriority } from 'node:os'
import { parentPort } from 'node:worker_threads'
import type { Local } from '../../core/archive/keeper.ts'
import { showManifest } from '../../core/archive/manifest.ts'
import { survey } from '../../core/archive/survey.ts'
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { ShelfDamage, withShelf } from '../../platform/archive/shelf.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { firstLine } from '../../protocol/service.ts'
import { type Summary, summarise } from './summary.ts'
import type { BuildJob, Ended, Job, SurveyJob } from './threads.ts'

async function runBuild({ plan, options }: BuildJob): Promise<Local> {
  // A survey needs no services, and they take long to load.
  const [{ build }, { createApplication }] = await Promise.all([
    import('../../core/archive/build.ts'),
    import('../../services/index.ts'),
  ])
  const all = { ...options, previous: plan.previous, windowPositions: WINDOW_POSITIONS }
  const manifest = withShelf(plan, (shelf) => build(createApplication(), shelf, all))
  return { manifest, sha256: sha256Of(showManifest(manifest)) }
}

const runSurvey = ({ plan, options, named }: SurveyJob): Summary =>
  withShelf(plan, (shelf) => summarise(survey(shelf, { ...options, previous: plan.previous }), named))

function giveWay(): void {
  try {
    // Only on Linux does a thread have a priority of its own.
    if (process.platform === 'linux') setPriority(constants.priority.PRIORITY_BELOW_NORMAL)
  } catch {
    // The whole process has a lower one already.
  }
}

async function run(job: Job): Promise<Ended> {
  if (!job.isUrgent) giveWay()
  try {
    return { result: job.type === 'build' ? await runBuild(job) : runSurvey(job) }
  } catch (error) {
    return { error: firstLine(error), damaged: error instanceof ShelfDamage ? error.path : null }
  }
}

parentPort!.on('message', async (job: Job) => parentPort!.postMessage(await run(job)))
