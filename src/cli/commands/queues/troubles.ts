/** What `queues`, `status` and `doctor` say about the queues in trouble. */
import { diagnoseQueue, type QueueDiagnosis } from '../../../protocol/display/diagnosis.ts'
import { inRoughUnit } from '../../../protocol/display/durations.ts'
import { byNeed, type JudgedQueue } from '../../../services/queues/troubles/list.ts'
import { type Advice, adviceOf, nameOf, remedyOf } from '../../terminal/diagnosis.ts'
import { shownName, typedName } from '../../terminal/queue-names.ts'

export function spanOf(ms: number): string {
  const { amount, unit } = inRoughUnit(ms, ['h', 'min', 's'])
  return `${Math.floor(amount)} ${unit}`
}

export const diagnose = (view: JudgedQueue): QueueDiagnosis[] =>
  diagnoseQueue(view, { name: shownName(view.queue), typed: (...words) => typedName(view.queue, ...words) })

/** Its name and its age. */
export function describeTrouble(diagnosis: QueueDiagnosis): string {
  const { since, row } = diagnosis
  if (since === undefined) return nameOf(diagnosis)
  return `${nameOf(diagnosis)} for ${row.isWatched ? 'at least ' : ''}${spanOf(Math.max(0, Date.now() - since))}`
}

/** The jobs for which others wait come first, and then the queues by need. */
export function adviseOnQueues(queues: readonly JudgedQueue[]): Advice[] {
  const [blockers, troubled]: [Advice[], Advice[]] = [[], []]
  for (const view of queues.toSorted(byNeed)) {
    const all = diagnose(view)
    blockers.push(...all.filter(({ isReported }) => !isReported).map(adviceOf))
    const reported = all.filter(({ isReported }) => isReported)
    if (reported.length === 0) continue
    const counts = `${view.counted ? '' : 'at least '}${view.waiting} waiting, ${view.leased} leased, ${view.dead} dead`
    troubled.push({
      found: `queue ${shownName(view.queue)}: ${reported.map(describeTrouble).join(', ')} (${counts})`,
      remedies: reported.filter(({ hasRemedy }) => hasRemedy).map(remedyOf),
    })
  }
  return [...blockers, ...troubled]
}
