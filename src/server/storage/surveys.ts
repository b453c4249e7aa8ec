/** Reads the files for the tools, in a thread: what is there, or what a policy or an erasure would remove. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DamageError } from '../../platform/disk/damage.ts'
import { SHORT_OF_MEMORY } from '../../platform/process/memory-shortage.ts'
import { agesAtMost } from '../../protocol/calendar.ts'
import { createStorage, type Erasure, type RetentionPolicies, type Storage } from '../../protocol/storage.ts'
import { pinnedLinesOf } from '../../services/queues/pinned-lines.ts'
import { ownLogs } from '../../store/compaction/build.ts'
import { Refused } from '../own-request.ts'
import { LOADING } from '../peers/tools.ts'
import type { StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'
import type { SurveySummary } from './summary.ts'
import { runInThread } from './threads.ts'

/** Somebody waits for a survey, so it rests only as long as it works. */
const REST = 1

/** @throws {Refused} */
export function requireOpen({ engine }: StorageHost): OpenDirectory {
  const opened = engine.opened()
  if (opened === null) throw new Refused(LOADING)
  return opened
}

export type SurveyQuestion = {
  policies?: RetentionPolicies
  erasures?: Erasure[]
  dates?: Pick<Storage, 'calendar' | 'agedAt'>
}

/** How long a survey is tried again, and with which pause. */
type Patience = { ms: number; pauseMs: number }
/** The file may be repaired, or its lost lines given up. */
const FOR_DAMAGE: Patience = { ms: 45_000, pauseMs: 1000 }
/** A policy is the remedy for a full disk, and needs its preview. The clients' buffers stop growing on such a disk. */
const FOR_MEMORY: Patience = { ms: 120_000, pauseMs: 5000 }

const patienceFor = (error: unknown): Patience | null =>
  error instanceof DamageError ? FOR_DAMAGE : (error as Error).message === SHORT_OF_MEMORY ? FOR_MEMORY : null

/** @throws if the files cannot be read, or the signal is aborted */
export async function surveyFiles(
  host: StorageHost,
  question: SurveyQuestion,
  signal?: AbortSignal,
): Promise<SurveySummary> {
  for (const began = performance.now(); ;) {
    try {
      return await surveyOnce(host, question, signal)
    } catch (error) {
      const patience = patienceFor(error)
      if (patience === null || performance.now() > began + patience.ms) throw error
      await sleep(patience.pauseMs, undefined, { signal, ref: false })
    }
  }
}

function surveyOnce(host: StorageHost, question: SurveyQuestion, signal?: AbortSignal): Promise<SurveySummary> {
  const { policies = createStorage().policies, erasures = [] } = question
  return host.mutex.survey(async (interrupted) => {
    const opened = requireOpen(host)
    const { snapshots, state } = opened
    const { storage, queues } = state
    const options = {
      position: opened.position(),
      own: ownLogs(host.app),
      policies,
      erasures,
      level: state.level,
      holds: pinnedLinesOf(state),
      ...agesAtMost(state.level, { ...storage, ...question.dates }, host.context.time.agreed()),
    }
    const named = new Set([...storage.policies.channels.keys(), ...queues.channels.keys()])
    const job = { type: 'survey', plan: snapshots.planSurvey(), options, named } as const
    return runInThread(
      snapshots,
      job,
      () => REST,
      signal === undefined ? interrupted : AbortSignal.any([signal, interrupted]),
    )
  })
}
