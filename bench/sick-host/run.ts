/**
 * Measures what one sick host of three costs the clients. main.ts does the work, in a network of its own, and ignores
 * `--rounds` and `--servers`.
 *
 * First, a preloaded library adds 0.8 s to every fsync of each node in turn. A native client and an AMQP publisher use
 * the other two nodes, and their rates during the fault are divided by their rates just before it. Then a node loses
 * its routes to its peers, but not to the clients. AMQP publishers begin at different addresses, and try the next one
 * when a connection ends. The figure is the time until each has a new confirm.
 */
import { execFile, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { atEnd } from '../cleanup.ts'
import type { Say } from '../clusters.ts'
import type { Options } from '../options.ts'
import { type Row, rowsOf, withBase } from '../report.ts'
import { SICK_WORKS, type SickWork, WORKS } from '../works.ts'

export type Plan = {
  figures: SickWork['figure'][]
  bytes: number
  warmUpSeconds: number
  seconds: number
  slowSeconds: number
}
export type Rates = { jobs: number; amqp: number }
export type Findings = {
  /** For each host. `unready` counts the looks at which one of the others was not ready. */
  disks: { calm: Rates; slow: Rates; unready: number }[]
  /** In seconds. */
  cutOff: { active?: number; standby?: number }
}

const LEAST_SHARE = 0.5
const MOST_SECONDS = 15
const WARM_UP_SECONDS = 6
/** The first second or two pass until the slow disk is known. */
const LEAST_SLOW_SECONDS = 10

export const holdsUpClients = ({ base, value }: Row): boolean =>
  base === undefined ? value.high > MOST_SECONDS : base.multiple.low < LEAST_SHARE

export async function measureSickHost({ works, bytes, seconds, warmUpSeconds }: Options, say: Say): Promise<Row[]> {
  const flags = process.getuid?.() === 0 ? ['--net'] : ['--net', '--map-root-user']
  if (spawnSync('unshare', [...flags, 'sh', '-c', 'ip -V && cc --version']).status !== 0) {
    say('sick-host is left out: it needs cc, ip, and the right to create network namespaces')
    return []
  }
  const keys = SICK_WORKS.filter((key) => works.includes(key))
  const plan: Plan = {
    figures: keys.map((key) => (WORKS[key] as SickWork).figure),
    bytes: bytes[0]!,
    warmUpSeconds: warmUpSeconds ?? WARM_UP_SECONDS,
    seconds,
    slowSeconds: Math.max(seconds, LEAST_SLOW_SECONDS),
  }
  say('sick-host: three nodes fall sick in turn, which takes about three minutes')
  const program = join(import.meta.dirname, 'main.js')
  const running = promisify(execFile)('unshare', [...flags, process.execPath, program, JSON.stringify(plan)])
  atEnd(async () => {
    if (running.child.kill()) await running.catch(() => {})
  })
  const findings: Findings = JSON.parse((await running).stdout)
  return keys.map((key) => rowOf(key, plan, findings))
}

function rowOf(key: string, { bytes }: Plan, { disks, cutOff }: Findings): Row {
  const work = WORKS[key] as SickWork
  const { figure } = work
  const rowWith = (samples: Row['rounds']): Row =>
    rowsOf(key, work, { servers: 3, history: 0, bytes }, ['this'], [samples])[0]!
  if (figure === 'active' || figure === 'standby') return rowWith([{ value: cutOff[figure]! }])
  const samplesOf = (phase: 'calm' | 'slow'): Row['rounds'] => disks.map((disk) => ({ value: disk[phase][figure] }))
  const shares = disks.map(({ calm, slow }) => (slow[figure] / calm[figure]).toFixed(2)).join(', ')
  const unready = disks.reduce((sum, disk) => sum + disk.unready, 0)
  const note = `With the slow disk on node 1, 2, 3: × ${shares}. Another node was not ready at ${unready} looks.`
  return { ...withBase(rowWith(samplesOf('slow')), 'healthy disks', samplesOf('calm')), note }
}
