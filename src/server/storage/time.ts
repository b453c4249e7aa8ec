/** Jumps in time (K14): the warning in the log, and the tool `time`, with which an operator confirms the time. */
import { findJump } from '../../compaction/jumps.ts'
import { confirmed } from '../../protocol/calendar.ts'
import type { Data } from '../../protocol/envelope.ts'
import { quote } from '../../protocol/errors.ts'
import { LEVELS } from '../../protocol/levels.ts'
import { isCount } from '../../protocol/replica.ts'
import { hasLimits } from '../../protocol/storage.ts'
import { describeJump, type Jump, type TimePreview, type TimeReply } from '../../protocol/storage-tools.ts'
import { untilLevel } from '../../services/levels.ts'
import { confirmTime } from '../../services/storage/time.ts'
import { Refused } from '../own-request.ts'
import { type Asked, checkFields, wrong } from './requests.ts'
import { catchUp, request, type Site } from './site.ts'
import type { Storing } from './storing.ts'
import { storingOf, surveyFiles } from './surveys.ts'

/** How far a confirmed time may be from this server's, ms. It is older while the operator thinks. */
const [MOST_AHEAD_MS, MOST_BEHIND_MS] = [10_000, 600_000]

export const jumpOf = ({ context }: Site, { state, bases }: Storing): Jump | null =>
  findJump(state.storage, bases.archive.manifest, context.time.agreed())

/** @returns a function that looks once at each base, and warns once of each jump */
export function watchJumps(site: Site): (storing: Storing) => void {
  let cut: number | undefined
  let told: Jump['direction'] | undefined
  return (storing) => {
    if (storing.bases.archive.base?.cut === cut) return
    cut = storing.bases.archive.base?.cut
    const jump = jumpOf(site, storing)
    if (jump !== null && jump.direction !== told)
      site.context.logger.warn(`${describeJump(jump)}; if the clocks are right, run compasso keep --confirm-time`)
    told = jump?.direction
  }
}

/** @throws {Refused} */
export async function answerTime(site: Site, data: Data, { id, signal }: Asked): Promise<TimeReply | TimePreview> {
  checkFields('time', data, ['time'], ['preview'])
  await catchUp(site)
  const early = untilLevel(storingOf(site).state, LEVELS.safeDeletion, 'confirming the time')
  if (early !== null) throw new Refused({ ...early.refusal, code: 'bad_request' })
  const now = site.context.time.agreed()
  if (data.preview === true) return preview(site, now, signal)
  const { time } = data
  if (!isCount(time)) throw wrong(`time must be that of a preview, in ms since 1970, got ${quote(time)}`)
  if (time > now + MOST_AHEAD_MS || time < now - MOST_BEHIND_MS)
    throw wrong("that is no longer the servers' time, so nothing was changed; begin again")
  signal.throwIfAborted()
  await request(site, confirmTime.name, { time }, id)
  site.context.logger.info(`an operator has confirmed the time ${new Date(time).toISOString()}`)
  return { time }
}

async function preview(site: Site, time: number, signal: AbortSignal): Promise<TimePreview> {
  const storing = storingOf(site)
  const { storage } = storing.state
  const question = { rules: storage.rules, dates: confirmed(storage, storing.position(), time) }
  const found = hasLimits(storage.rules) ? await surveyFiles(site, question, signal) : null
  const { lines = 0, bytes = 0 } = found?.goes ?? {}
  const room = { roomBytes: lines === 0 ? 0 : found!.room, freeBytes: await storing.bases.free() }
  return { time, jump: jumpOf(site, storing), lines, bytes, ...room }
}
