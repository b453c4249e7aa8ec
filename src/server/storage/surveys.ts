/** Reads the files for the tools, in a thread: what is there, or what a policy or an erasure would remove. */
import { setTimeout as sleep } from 'node:timers/promises'
import { DamageError } from '../../platform/disk/damage.ts'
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

/** A survey that meets damage waits this long for the file to be repaired, or its lost lines to be given up. */
const DAMAGE_MS = 45_000
const AGAIN_MS = 1000

/** @throws if the files cannot be read, or the signal is aborted */
export async function surveyFiles(
  host: StorageHost,
  question: SurveyQuestion,
  signal?: AbortSignal,
): Promise<SurveySummary> {
  for (const until = performance.now() + DAMAGE_MS; ; await sleep(AGAIN_MS, undefined, { signal, ref: false })) {
    try {
      return await surveyOnce(host, question, signal)
    } catch (error) {
      if (!(error instanceof DamageError) || performance.now() > until) throw error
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
