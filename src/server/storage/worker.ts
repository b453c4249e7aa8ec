/** The thread of builds and surveys. See threads.ts. */

import { parentPort } from 'node:worker_threads'
import { WINDOW_POSITIONS } from '../../core/writes/window.ts'
import { sha256Of } from '../../platform/disk/checked-json.ts'
import { freeBuffersIfTight } from '../../platform/process/garbage.ts'
import { isShortOfMemory, SHORT_OF_MEMORY } from '../../platform/process/memory-shortage.ts'
import { firstLine, type RefusedLine } from '../../protocol/service.ts'
import { CATALOG } from '../../services/logs.ts'
import { DamagedFile, withFileAccess } from '../../store/archive/file-access.ts'
import type { FileAccess } from '../../store/compaction/file-access.ts'
import { encodeManifest } from '../../store/compaction/manifest.ts'
import type { LocalSnapshot } from '../../store/compaction/scheduler.ts'
import { survey } from '../../store/compaction/survey.ts'
import { digestCode, OTHER_CODE } from './own-code.ts'
import { followPace, type Pace } from './pacing.ts'
import { firstOfEachKind } from './refused-lines.ts'
import { type SurveySummary, summarise } from './summary.ts'
import type { BuildTask, FromThread, SurveyTask, ThreadResult, ThreadTask, ToThread } from './threads.ts'

/** The main thread watches the memory too, but it may be busy for longer than this one needs to fill it. */
function requireMemory(): void {
  freeBuffersIfTight()
  if (isShortOfMemory()) throw new Error(SHORT_OF_MEMORY)
}

/** Nearly all of a job's work follows a read of at most a megabyte, so the thread rests before reads. */
function paced(access: FileAccess, pace: Pace): FileAccess {
  const rest = followPace(pace)
  return {
    logs: access.logs,
    read(path, from, to, isBorrowed) {
      rest()
      requireMemory()
      return access.read(path, from, to, isBorrowed)
    },
    write(name, bytes) {
      requireMemory()
      access.write(name, bytes)
    },
    rename: (name, to) => access.rename(name, to),
    share: (path, name, bytes) => access.share(path, name, bytes),
  }
}

/** Frees the part's whole buffer, unless that may be Node's pool of short ones. */
function discard({ buffer, length }: Uint8Array): void {
  if (length > Buffer.poolSize) (buffer as ArrayBuffer).transfer(0)
}

async function runBuild({ plan, options }: BuildTask, pace: Pace, refused: RefusedLine[]): Promise<LocalSnapshot> {
  // A survey needs no services, and they take long to load.
  const [{ build }, { createApplication }] = await Promise.all([
    import('../../store/compaction/build.ts'),
    import('../../services/index.ts'),
  ])
  const all = { ...options, previous: plan.previous, windowPositions: WINDOW_POSITIONS, discard }
  const app = { ...createApplication(), onRefusedLine: firstOfEachKind((line) => refused.push(line)) }
  const manifest = withFileAccess(plan, (access) => build(app, paced(access, pace), all))
  return { manifest, sha256: sha256Of(encodeManifest(manifest)) }
}

const runSurvey = ({ plan, options, named }: SurveyTask, pace: Pace): SurveySummary =>
  withFileAccess(plan, (access) =>
    summarise(survey(paced(access, pace), { ...options, catalog: CATALOG, previous: plan.previous }), named),
  )

async function run(job: ThreadTask, pace: Pace, refused: RefusedLine[]): Promise<ThreadResult> {
  try {
    return { result: job.type === 'build' ? await runBuild(job, pace, refused) : runSurvey(job, pace) }
  } catch (error) {
    return { error: firstLine(error), damaged: error instanceof DamagedFile ? error.path : null }
  }
}

const LOADED = digestCode()
/** The first build loads further modules, and the disk may have changed by then. Later builds load none. */
let afterFirstBuild: string | undefined

parentPort!.on('message', async ({ job, pace, code }: ToThread) => {
  const refused: RefusedLine[] = []
  const ended = code === LOADED ? await run(job, pace, refused) : { error: OTHER_CODE, damaged: null }
  if (job.type === 'build') afterFirstBuild ??= digestCode()
  const { heapUsed, external } = process.memoryUsage()
  parentPort!.postMessage({
    ended,
    heapBytes: heapUsed,
    bufferBytes: external,
    code: afterFirstBuild ?? LOADED,
    refused,
  } satisfies FromThread)
})
