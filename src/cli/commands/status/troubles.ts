/** The lines in which `status` says what is wrong, each with its remedy. */
import { escapeControls } from '../../../platform/text/controls.ts'
import { OF_CLUSTER } from '../../../protocol/display/troubles.ts'
import { diagnoseQuorum, diagnoseStandstill, type Status } from '../../cluster/status.ts'
import { type Advice, adviceOf, remedyOf } from '../../terminal/diagnosis.ts'
import { diagnoseDisk } from './disks.ts'

export const linesOf = ({ found, remedies }: Advice): string[] =>
  [found, ...remedies.map((remedy) => `  → ${remedy}`)].map(escapeControls)

export function adviseOnServers({ ref, rows, isRefAway }: Status): Advice[] {
  const ofRef = ref.engine === 'log' ? OF_CLUSTER.ref_away_from_log : OF_CLUSTER.ref_away
  const ofOrder = [diagnoseQuorum(ref), diagnoseStandstill(rows)].filter((one) => one !== null).map(adviceOf)
  if (ref.total === 1 && ref.engine !== 'log')
    for (const advice of ofOrder) advice.remedies = [remedyOf({ row: OF_CLUSTER.only_server })]
  const ofDisks = rows.flatMap(({ rank, status }) => (status?.diskFull && diagnoseDisk(rank, status)) || [])
  return [...(isRefAway ? [adviceOf({ row: ofRef })] : []), ...ofOrder, ...ofDisks.map(adviceOf)]
}
