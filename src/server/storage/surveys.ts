/** Reads the files for the tools, in a thread: what is there, or what a rule or an erasure would remove. */
import { ownLogs } from '../../compaction/build.ts'
import { agesAtMost } from '../../protocol/calendar.ts'
import { createStorage, type Erasure, type Rules, type Storage } from '../../protocol/storage.ts'
import { holdsOf } from '../../services/queues/holds.ts'
import { Refused } from '../own-request.ts'
import { LOADING } from '../peers/tools.ts'
import type { Site } from './site.ts'
import type { Storing } from './storing.ts'
import type { Summary } from './summary.ts'
import { runInThread } from './threads.ts'

/** Somebody waits for a survey, so it rests only as long as it works. */
const REST = 1

/** @throws {Refused} */
export function storingOf({ engine }: Site): Storing {
  const storing = engine.storing()
  if (storing === null) throw new Refused(LOADING)
  return storing
}

export type Question = { rules?: Rules; erasures?: Erasure[]; dates?: Pick<Storage, 'calendar' | 'agedAt'> }

/** @throws if the files cannot be read, or the signal is aborted */
export function surveyFiles(site: Site, question: Question, signal?: AbortSignal): Promise<Summary> {
  const { rules = createStorage().rules, erasures = [] } = question
  return site.turns.survey(async (interrupted) => {
    const storing = storingOf(site)
    const { bases, state } = storing
    const { storage, queues } = state
    const options = {
      position: storing.position(),
      own: ownLogs(site.app),
      rules,
      erasures,
      level: state.level,
      holds: holdsOf(state),
      ...agesAtMost(state.level, { ...storage, ...question.dates }, site.context.time.agreed()),
    }
    const named = new Set([...storage.rules.channels.keys(), ...queues.channels.keys()])
    const job = { type: 'survey', plan: bases.planSurvey(), options, named } as const
    return runInThread(
      bases,
      job,
      () => REST,
      signal === undefined ? interrupted : AbortSignal.any([signal, interrupted]),
    )
  })
}
