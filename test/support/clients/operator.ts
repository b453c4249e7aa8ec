/**
 * What an operator does to a running cluster, for tests of retention policies and erasures. Clients may go on writing
 * meanwhile.
 */
import { randomUUID } from 'node:crypto'
import type { Finding } from '../../../src/cli/commands/doctor/finding.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import type { ErasureReply, KeepRequest, StorageReport, StorageTools } from '../../../src/protocol/storage-tools.ts'
import { type Cluster, type LogRecord, waitFor } from '../cluster/cluster.ts'
import { compasso } from './command.ts'
import { patiently, peerOf } from './storage.ts'

export const SERVERS = ['server-1', 'server-2', 'server-3']
export const WAIT_TIMEOUT_MS = 90_000

/** The variables with which a command finds the cluster. */
export const variablesOf = ({ dataDir, portOffset }: Cluster): Record<string, string> => ({
  DATA_DIR: dataDir,
  PORT_OFFSET: String(portOffset),
})

export const recordsOf = (cluster: Cluster, message: RegExp): LogRecord[] =>
  cluster.records().filter(({ msg }) => message.test(String(msg)))

/** As `waitFor`, with a longer limit. The error has the end of the log. */
export const until = <T>(cluster: Cluster, condition: () => T | Promise<T>, what: string | (() => string)) =>
  waitFor(
    condition,
    () => `${typeof what === 'string' ? what : what()}; the log ends\n${cluster.log().slice(-6000)}`,
    WAIT_TIMEOUT_MS,
    100,
  )

/** Repeats a request with one id until the server answers it. */
export function useTool<Name extends keyof StorageTools>(
  cluster: Cluster,
  name: Name,
  request: StorageTools[Name][0],
  server = 'server-1',
): Promise<StorageTools[Name][1]> {
  const id = randomUUID()
  return patiently(async () => askStorage(await peerOf(cluster, server), name, request, { id }))
}

export const reportOf = (cluster: Cluster, server?: string): Promise<StorageReport> =>
  useTool(cluster, 'storage', { brief: true }, server)

/**
 * Sets a policy, and waits until all servers have switched to a later compaction. Setting a policy again causes a
 * compaction too.
 */
export async function keepAndCut(cluster: Cluster, rule: KeepRequest): Promise<void> {
  const { position } = await reportOf(cluster)
  await useTool(cluster, 'keep', rule)
  for (const server of SERVERS) {
    const hasCut = async (): Promise<boolean> => ((await reportOf(cluster, server)).base?.position ?? 0) > position
    await until(cluster, hasCut, `a cut after position ${position} on ${server}`)
  }
}

/** Waits for a receipt, by default a complete one. */
export function untilErased(
  cluster: Cluster,
  erasure: number,
  isDone = ({ state }: ErasureReply): boolean => state === 'complete',
): Promise<ErasureReply> {
  let receipt: ErasureReply | undefined
  const look = async (): Promise<ErasureReply | false> => {
    receipt = await useTool(cluster, 'erasure', { erasure })
    return isDone(receipt) && receipt
  }
  return until(cluster, look, () => `the erasure ${JSON.stringify(receipt)}`)
}

/** Runs `doctor` until it has this finding. On a busy machine, a run may miss the servers' answers. */
export function untilDoctorFinds(cluster: Cluster, text: string): Promise<Finding> {
  let findings: Finding[] = []
  const look = async (): Promise<Finding | undefined> => {
    findings = JSON.parse((await compasso(['doctor', '--json'], variablesOf(cluster))).out).findings
    return findings.find(({ found }) => found.includes(text))
  }
  return until(cluster, look, () => `doctor to find "${text}" in ${JSON.stringify(findings)}`)
}
