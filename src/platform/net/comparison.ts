/**
 * Compares the servers' public files by their checksums. The files grow all the time, so each one is compared up to the
 * length that all servers have reached. A compaction gives a live file another beginning, so only servers at the same
 * snapshot are compared.
 */
import { z } from 'zod'
import type { Comparison, Difference } from '../../protocol/console/live.ts'
import { AskError, type AskTarget, ask } from './ask.ts'

const CHECKSUMS = z.object({
  files: z.record(z.string(), z.object({ length: z.number(), checksum: z.number().nullable() })),
})

type Answer = z.infer<typeof CHECKSUMS> & { rank: number }
type Lengths = Record<string, number>

type Server = { rank: number; peer: string }
/** How to ask a peer port. */
type At = (url: string) => AskTarget

/**
 * Compares the servers at the newest snapshot.
 * @param logs the names of all public files
 * @throws if a server does not answer, or changes its snapshot meanwhile
 */
export async function compareChecksums(all: readonly Server[], logs: readonly string[], at: At): Promise<Comparison> {
  const cutOf = ({ peer }: Server): Promise<number> => askCut(at(peer))
  const cuts = await Promise.all(all.map(cutOf))
  const newest = Math.max(...cuts)
  const servers = all.filter((_, index) => cuts[index] === newest)
  const comparison = await compareFiles(servers, logs, at)
  if (comparison.differences.length > 0 && (await Promise.all(servers.map(cutOf))).some((cut) => cut !== newest))
    throw new Error('a server has switched to another snapshot')
  return comparison
}

/** The compaction of a server's snapshot; 0 if it has none. */
const askCut = (to: AskTarget): Promise<number> =>
  ask(to, 'base').then(
    ({ cut }) => Number(cut),
    (error) => {
      if (error instanceof AskError && error.code === 'not_found') return 0
      throw error
    },
  )

async function compareFiles(servers: readonly Server[], logs: readonly string[], at: At): Promise<Comparison> {
  const askAll = (lengthOf: (log: string) => number): Promise<Answer[]> => {
    const bytes = Object.fromEntries(logs.map((log) => [log, lengthOf(log)]))
    const askOne = async (peer: string) => CHECKSUMS.parse(await ask(at(peer), 'checksums', { bytes }))
    return Promise.all(servers.map(async ({ rank, peer }) => ({ rank, ...(await askOne(peer)) })))
  }
  const lengths = await askAll(() => 0)
  const shared: Lengths = {}
  for (const log of logs) shared[log] = Math.min(...lengths.map(({ files }) => files[log]?.length ?? 0))
  return comparisonOf(shared, await askAll((log) => shared[log]!))
}

/** @param answers each server's checksums of the `shared` bytes */
export function comparisonOf(shared: Lengths, answers: readonly Answer[]): Comparison {
  const differences: Difference[] = []
  for (const [log, bytes] of Object.entries(shared)) {
    const groups = new Map<number, number[]>()
    const damaged: number[] = []
    for (const { rank, files } of answers) {
      const file = files[log]
      if (file === undefined || file.length < bytes) continue
      if (file.checksum === null) damaged.push(rank)
      else groups.set(file.checksum, [...(groups.get(file.checksum) ?? []), rank])
    }
    if (groups.size > 1 || damaged.length > 0) differences.push({ log, bytes, groups: [...groups.values()], damaged })
  }
  const bytes = Object.values(shared).reduce((sum, length) => sum + length, 0)
  return { ranks: answers.map(({ rank }) => rank), bytes, differences }
}
