/** The verdict: compares what the clients were told with the files of all servers. */

import { assertOrder, compare, type Findings, type Operation, orderedLines } from '../test/support/clients/history.ts'
import { areEqual, type PublicFiles } from '../test/support/files.ts'
import { isOfForgetting } from './forgetting/ledger.ts'
import { isOfPipeline } from './pipeline/outputs.ts'

export type Verdict = Findings & {
  /** Impossible positions, sequence numbers, orders or ids in the files. */
  disorder: string[]
  equal: boolean
}

/**
 * @param operations the requests of all clients
 * @param files the public files, once the cluster is whole and idle
 * @param isByClock false if a log has decided the order
 * @param base the position of the last compaction. It excuses gaps between positions, but no missing operation.
 */
export function judge(operations: readonly Operation[], files: PublicFiles, isByClock = true, base = 0): Verdict {
  const verdict: Verdict = { lost: [], doubled: [], phantom: [], misplaced: [], disorder: [], equal: areEqual(files) }
  for (const server of Object.keys(files)) {
    const { 'cuts.jsonl': _, ...others } = files[server]!
    const lines = orderedLines({ [server]: others }, server).filter((one) => !isOfPipeline(one) && !isOfForgetting(one))
    const findings = compare(operations, 'everybody', lines)
    for (const kind of ['lost', 'doubled', 'phantom', 'misplaced'] as const)
      verdict[kind].push(...findings[kind].map((what) => `${server}: ${what}`))
    try {
      assertOrder(files, server, isByClock, base)
    } catch (error) {
      verdict.disorder.push((error as Error).message.split('\n')[0]!)
    }
  }
  return verdict
}

/** Whether there is no finding at all. */
export const isClean = ({ equal, ...findings }: Verdict): boolean =>
  equal && Object.values(findings).every((list) => list.length === 0)
