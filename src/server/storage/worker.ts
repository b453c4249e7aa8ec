/** The thread of builds and surveys. See threads.ts. */
import { parentPort } from 'node:worker_threads'
import type { Local } from '../../compaction/keeper.ts'
import { showManifest } from '../../compaction/manifest.ts'
import type { Shelf } from '../../compaction/shelf.ts'
import { survey } from '../../compaction/survey.ts'
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { firstLine } from '../../protocol/service.ts'
import { ShelfDamage, withShelf } from '../../store/archive/shelf.ts'
import { digestCode, OTHER_CODE } from './own-code.ts'
import { followPace, type Pace } from './pacing.ts'
import { type Summary, summarise } from './summary.ts'
import type { BuildJob, Ended, FromThread, Job, SurveyJob, ToThread } from './threads.ts'

/** Nearly all of a job's work follows a read of at most a megabyte, so the thread rests before reads. */
function paced(shelf: Shelf, pace: Pace): Shelf {
  const rest = followPace(pace)
  return {
    logs: shelf.logs,
    read(path, from, to) {
      rest()
      return shelf.read(path, from, to)
    },
    write: (name, bytes) => shelf.write(name, bytes),
    share: (path, name, bytes) => shelf.share(path, name, bytes),
  }
}

async function runBuild({ plan, options }: BuildJob, pace: Pace): Promise<Local> {
  // A survey needs no services, and they take long to load.
  const [{ build }, { createApplication }] = await Promise.all([
    import('../../compaction/build.ts'),
    import('../../services/index.ts'),
  ])
  const all = { ...options, previous: plan.previous, windowPositions: WINDOW_POSITIONS }
  const manifest = withShelf(plan, (shelf) => build(createApplication(), paced(shelf, pace), all))
  return { manifest, sha256: sha256Of(showManifest(manifest)) }
}

const runSurvey = ({ plan, options, named }: SurveyJob, pace: Pace): Summary =>
  withShelf(plan, (shelf) => summarise(survey(paced(shelf, pace), { ...options, previous: plan.previous }), named))

async function run(job: Job, pace: Pace): Promise<Ended> {
  try {
    return { result: job.type === 'build' ? await runBuild(job, pace) : runSurvey(job, pace) }
  } catch (error) {
    return { error: firstLine(error), damaged: error instanceof ShelfDamage ? error.path : null }
  }
}

const LOADED = digestCode()

parentPort!.on('message', async ({ job, pace, code }: ToThread) => {
  const ended = code === LOADED ? await run(job, pace) : { error: OTHER_CODE, damaged: null }
  // A build loads further modules, and the disk may have changed by then.
  const used = job.type === 'build' ? digestCode() : LOADED
  parentPort!.postMessage({ ended, heapBytes: process.memoryUsage().heapUsed, code: used } satisfies FromThread)
})
