/** The check of `doctor` that concerns storage: full disks, old backups, and whatever holds up removals. */

import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import { count } from '../../../platform/logger/phrases.ts'
import { askStorage } from '../../../platform/net/ask-storage.ts'
import { describeWrites } from '../../../protocol/discards.ts'
import { describeLosses, unacknowledged } from '../../../protocol/losses.ts'
import { describeJump, type StorageReport } from '../../../protocol/storage-tools.ts'
import { peerPortsOf, readStatus } from '../../cluster/status.ts'
import { shownName, typedName } from '../../terminal/queue-names.ts'
import { diagnoseDisk } from '../status/disks.ts'
import { showProgress } from '../storage/receipt.ts'
import { type Finding, findingOf, fine, firstOf, warning } from './finding.ts'

/** A compaction that is younger is simply being built. */
const COMPACTION_OVERDUE_MS = 60_000
const HOUR_MS = 3_600_000
/** deploy/alerts.yml has the same time. */
const BACKUP_OVERDUE_MS = 36 * HOUR_MS

export async function checkStorage(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  // The other checks say why the servers cannot be asked.
  const status = present.size > 0 ? await readStatus(config).catch(() => null) : null
  if (status === null) return []
  const asked = peerPortsOf(status).map((to) =>
    askStorage({ ...to, limitMs: 2000 }, 'storage', { brief: true }).catch(() => []),
  )
  const reports = (await Promise.all(asked)).flat().sort((a, b) => a.rank - b.rank)
  return storageFindings(reports, Date.now())
}

function diskFindings(report: StorageReport): Finding[] {
  const diagnosis = diagnoseDisk(report.rank, report)
  return diagnosis === null ? [] : [findingOf(report.diskFull ? 'wrong' : 'warning', 'storage', diagnosis)]
}

export function storageFindings(reports: readonly StorageReport[], now: number): Finding[] {
  const [furthest] = reports.toSorted((a, b) => b.position - a.position)
  if (furthest === undefined) return []
  const { channels, cut, erasures, jump, backupAt = now } = furthest
  const command = commandName()
  const held = channels.flatMap(({ channel, heldBy }) => {
    if (heldBy === null) return []
    const next = `run a worker for it, or delete it: ${command} queue delete ${typedName(heldBy)}`
    return warning(
      'storage',
      `queue ${shownName(heldBy)} pins messages of channel ${shownName(channel)} beyond its retention policy`,
      next,
    )
  })
  const open = erasures
    .filter(({ state }) => state !== 'complete')
    .map((one) => {
      const next = `start any server that is down; ${command} erase --status ${one.erasure} prints the receipt`
      return warning('storage', `erasure ${one.erasure} is not complete: ${showProgress(one)}`, next)
    })
  const findings = [...reports.flatMap(diskFindings), ...firstOf(held, 'storage'), ...firstOf(open, 'storage')]
  if (now - backupAt > BACKUP_OVERDUE_MS) {
    const what = `the last backup is ${Math.floor((now - backupAt) / HOUR_MS)} hours old`
    findings.push(warning('storage', what, `run ${command} backup, and check the job that should run it`))
  }
  const losses = unacknowledged(furthest)
  if (losses.length > 0) {
    const next = `check the disk, and add the lost jobs again; then end this warning: ${command} damage --acknowledge`
    findings.push(warning('storage', `damaged lines were given up: ${describeLosses(losses)}`, next))
  }
  const discards = reports.flatMap((report) => report.discards ?? [])
  for (const discard of discards.filter(({ wasStored }) => wasStored)) {
    const next = `check the disk, and add the lost jobs again; then delete ${discard.folder}, which has their lines`
    findings.push(warning('storage', `the journal has lost stored writes: ${describeWrites(discard)}`, next))
  }
  // An ordinary crash leaves these too, so they are no warning.
  const doubtful = discards.filter(({ wasStored }) => !wasStored).length
  if (doubtful > 0) {
    const what = `${count(doubtful, 'unreadable last write')} of a journal, either never confirmed or lost`
    findings.push(fine('storage', `discarded after a crash: ${what}; see ${command} damage`))
  }
  if (jump != null) {
    const next = `correct the servers' clocks; if they are right, run ${command} keep --confirm-time`
    findings.push(warning('storage', describeJump(jump), next))
  }
  if (cut === null || now - cut.time < COMPACTION_OVERDUE_MS) return findings
  const minutes = Math.floor((now - cut.time) / 60_000)
  const lacking = cut.ranks.filter((rank) => !cut.built.includes(rank))
  const why = lacking.length === 0 ? 'the results differ' : `not built on server ${lacking.join(', ')}`
  const next = "nothing is removed until a majority agrees; check the servers' log output, disks and clocks"
  return [...findings, warning('storage', `compaction ${cut.cut} is not agreed after ${minutes} min: ${why}`, next)]
}
