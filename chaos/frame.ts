/** What every kind of run has: a cluster for its faults, a log, and an ending in which the cluster must be whole. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster } from '../test/support/cluster/cluster.ts'
import { areEqual, type PublicFiles } from '../test/support/files.ts'
import { type Hostile, startHostile } from '../test/support/hostile/hostile.ts'
import { waitFor } from '../test/support/wait.ts'
import { type Fault, seconds } from './fault.ts'
import { directoriesIn } from './forgetting/directories.ts'

export const SETTLE_LIMIT_MS = 90_000
/** So many findings of a kind are printed. */
export const SHOWN = 10

export function startFor(faults: readonly Fault[], servers: number, secondBroker?: string): Promise<Hostile> {
  const tools = new Set(faults.flatMap((fault) => fault.tools))
  const parts = { network: tools.has('proc'), disks: tools.has('disks'), clocks: tools.has('faketime') }
  return startHostile({ servers, ...parts, env: { LOG_URL: process.env.LOG_URL ?? '' }, secondBroker })
}

export function createLog(): (line: string) => void {
  const begun = Date.now()
  return (line) => console.log(`${seconds(Date.now() - begun).padStart(8)}  ${line}`)
}

export type Ending = {
  failures: string[]
  /** Logs how long the work took, or notes its failure. */
  must(what: string, work: () => Promise<unknown>): Promise<void>
  /** Waits until the servers' directories are equal. @returns them, even if they are not */
  equalDirectories(cluster: Cluster): Promise<PublicFiles>
}

export function createEnding(log: (line: string) => void): Ending {
  const failures: string[] = []
  const must: Ending['must'] = async (what, work) => {
    const from = Date.now()
    try {
      await work()
      log(`${what} after ${seconds(Date.now() - from)}`)
    } catch (error) {
      failures.push(`expected that ${what}: ${(error as Error).message.split('\n')[0]}`)
    }
  }
  return {
    failures,
    must,
    async equalDirectories({ dataDir }) {
      let directories: PublicFiles = {}
      const areSame = (): boolean => {
        directories = directoriesIn(dataDir) ?? {}
        return areEqual(directories)
      }
      await must('the files are equal', () => waitFor(areSame, 'equal files and archives', SETTLE_LIMIT_MS))
      return directories
    },
  }
}

export const crashesIn = ({ cluster }: Hostile): string[] =>
  cluster.records().flatMap(({ process, msg }) => (/DIVERGED|crashed/.test(String(msg)) ? `${process}: ${msg}` : []))

export const describeVerdict = (isClean: boolean, { directory }: Hostile): string =>
  isClean ? 'verdict: clean' : `verdict: NOT CLEAN; data, log and histories are in ${directory}`

/** Keeps what is needed to investigate a failure. The disks are unmounted at the end, so their files are copied. */
export function keep({ cluster, directory, servers }: Hostile, histories: Record<string, unknown>): void {
  const kept = join(directory, 'kept')
  mkdirSync(kept)
  for (const server of servers)
    cpSync(join(cluster.dataDir, server), join(kept, server), { recursive: true, filter: isFile })
  for (const [name, value] of Object.entries(histories))
    writeFileSync(join(kept, `${name}.json`), `${JSON.stringify(value, null, 1)}\n`)
  writeFileSync(join(kept, 'log.jsonl'), cluster.log())
}

/** Leaves out lock sockets, which cannot be copied. */
const isFile = (path: string): boolean => !/\/\.?lock-/.test(path)
