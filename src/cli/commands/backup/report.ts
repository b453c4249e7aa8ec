/** What the commands say about a backup, and about their progress. */

import type { Stage } from '../../../maintenance/backup/check.ts'
import { type Backup, sizeOf } from '../../../maintenance/backup/format.ts'
import { count } from '../../../platform/logger/phrases.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import { describeLosses, unacknowledged } from '../../../protocol/losses.ts'
import { say } from '../../terminal/output.ts'
import { createProgress, type Progress } from '../../terminal/progress.ts'

/** Without a terminal, progress is a line at this interval. */
const LINE_MS = 10_000

/** For `--json`. It must not have the cluster's key. */
export function summaryOf({ folder, head: { cluster, time, position, erasing, losses }, files }: Backup) {
  return {
    directory: folder,
    cluster,
    time,
    position,
    bytes: sizeOf(files),
    erasing,
    ...(losses?.length && { losses }),
  }
}

export const describeBackup = ({ head, files }: Backup): string =>
  `${count(head.position, 'event')} in ${showBytes(sizeOf(files))}, as of ${showTime(head.time)}, from cluster ${head.cluster}${describeSkipped(head)}`

function describeSkipped({ losses = [] }: Backup['head']): string {
  const told = unacknowledged({ losses })
  return told.length === 0 ? '' : `. It has skipped what is lost to damage: ${describeLosses(told)}`
}

export const showTime = (time: string): string => `${time.slice(0, 19).replace('T', ' ')} UTC`

/** Shows the progress of some work, and each of its notes once. */
export async function withProgress<T>(work: (stage: Stage, note: (text: string) => void) => Promise<T>): Promise<T> {
  let bar: Progress | undefined
  let lineAt = performance.now()
  const stage: Stage = (what, bytes) => {
    bar?.end()
    bar = createProgress(`${what} ${showBytes(bytes)}`, bytes)
    let done = 0
    return (more) => {
      done += more
      bar!.add(more)
      if (process.stderr.isTTY || performance.now() - lineAt < LINE_MS) return
      lineAt = performance.now()
      say(`${what}: ${showBytes(done)} of ${showBytes(bytes)}`)
    }
  }
  const said = new Set<string>()
  const note = (text: string): void => {
    bar?.end()
    if (!said.has(text)) say(text)
    said.add(text)
  }
  return work(stage, note).finally(() => bar?.end())
}
