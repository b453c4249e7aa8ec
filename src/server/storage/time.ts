/** Jumps in time (K14): the warning in the log, and the tool `time`, with which an operator confirms the time. */

import { confirmed } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { isCount } from '../../protocol/replica.ts'
import { hasLimits } from '../../protocol/storage.ts'
import { describeJump, type Jump, type TimePreview, type TimeReply } from '../../protocol/storage-tools.ts'
import { confirmTime } from '../../services/storage/time.ts'
import { findJump } from '../../store/compaction/jumps.ts'
import { catchUp, request, type StorageHost } from './host.ts'
import type { OpenDirectory } from './open-directory.ts'
import { checkFields, type ToolCall, wrong } from './requests.ts'
import { requireOpen, type SurveyQuestion, surveyFiles } from './surveys.ts'

/** How far a confirmed time may be from this server's, ms. It is older while the operator thinks. */
const [MOST_AHEAD_MS, MOST_BEHIND_MS] = [10_000, 600_000]

export const jumpOf = ({ app, context }: StorageHost, { state, snapshots }: OpenDirectory): Jump | null =>
  findJump(app.catalog, state.storage, snapshots.archive.manifest, context.time.agreed())

/** @returns a function that looks once at each snapshot, and warns once of each jump */
export function watchJumps(host: StorageHost): (opened: OpenDirectory) => void {
  let cut: number | undefined
  let told: Jump['direction'] | undefined
  return (opened) => {
    if (opened.snapshots.archive.snapshotId?.cut === cut) return
    cut = opened.snapshots.archive.snapshotId?.cut
    const jump = jumpOf(host, opened)
    if (jump !== null && jump.direction !== told)
      host.context.logger.warn(`${describeJump(jump)}; if the clocks are right, run compasso keep --confirm-time`)
    told = jump?.direction
  }
}

/** @throws {Refused} */
export async function answerTime(
  host: StorageHost,
  data: Data,
  { id, signal }: ToolCall,
): Promise<TimeReply | TimePreview> {
  checkFields('time', data, ['time'], ['preview'])
  await catchUp(host)
  const now = host.context.time.agreed()
  if (data.preview === true) return preview(host, now, signal)
  const { time } = data
  if (!isCount(time)) throw wrong(`time must be that of a preview, in ms since 1970, got ${quote(time)}`)
  if (time > now + MOST_AHEAD_MS || time < now - MOST_BEHIND_MS)
    throw wrong("that is no longer the servers' time, so nothing was changed; begin again")
  signal.throwIfAborted()
  await request(host, confirmTime.name, { time }, id)
  host.context.logger.info(`an operator has confirmed the time ${new Date(time).toISOString()}`)
  return { time }
}

async function preview(host: StorageHost, time: number, signal: AbortSignal): Promise<TimePreview> {
  const opened = requireOpen(host)
  const { storage } = opened.state
  const question: SurveyQuestion = { policies: storage.policies, dates: confirmed(storage, opened.position(), time) }
  const found = hasLimits(storage.policies) ? await surveyFiles(host, question, signal) : null
  const { lines = 0, bytes = 0 } = found?.goes ?? {}
  const room = { roomBytes: lines === 0 ? 0 : found!.room, freeBytes: await opened.snapshots.free() }
  return { time, jump: jumpOf(host, opened), lines, bytes, ...room }
}
