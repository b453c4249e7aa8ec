/** The lessons about clocks that are wrong. */
import type { ClockStatus } from '../../../protocol/clock-status.ts'
import type { Experiment } from '../experiment.ts'
import { type Lesson, OTHER, sayThrough, stampOf, whoIsFirst } from './lesson.ts'

const MINUTE_MS = 60_000
/** A trace states the clock's error when it is sent, so the clock has to stay wrong for this long after a message. */
const TRACE_MS = 600
/** The server whose clock is set wrong. */
const LIAR = 2
/** How long the learner watches a correction. In this time, a clock that is far ahead falls back by 900 ms. */
const WATCH_MS = 2000
const LEAST_CORRECTION_MS = 500
/** A smaller move of the agreed time does not count, because it may come from an earlier fault that has just healed. */
const LEAST_MOVE_MS = 5000

/** Waits until all servers tell their clocks, and these meet a condition. */
const clocksWhen = (lab: Experiment, what: string, isMet: (clocks: ClockStatus[]) => boolean): Promise<ClockStatus[]> =>
  lab.until(what, async () => {
    const clocks = (await lab.look()).flatMap(({ time }) => time ?? [])
    return clocks.length === lab.servers.length && isMet(clocks) && clocks
  })

/** Waits until the uncorrected clock of a server is about `ms` ahead of another's. */
export const untilAhead = (lab: Experiment, server: number, ms: number): Promise<ClockStatus[]> =>
  clocksWhen(lab, `the clock of server ${server} to be ${ms === 0 ? 'right' : 'wrong'}`, (clocks) => {
    const aheadMs = clocks[server - 1]!.rawOffsetMs - clocks[server % clocks.length]!.rawOffsetMs
    return Math.abs(aheadMs - ms) < MINUTE_MS / 2
  })

export const heardBeforeSaid: Lesson = async (lab, predict) => {
  await lab.break('clock', [LIAR], MINUTE_MS)
  await untilAhead(lab, LIAR, MINUTE_MS)
  const question = await sayThrough(lab, (server) => server === LIAR, 'ana', 'Samba?')
  const answer = await sayThrough(lab, (server) => server !== LIAR, 'bento', 'Samba!')
  lab.observe({ type: 'stamps', stamps: [question, answer].map((line) => ({ ...stampOf(line), time: line.time })) })
  await lab.wait(TRACE_MS)
  lab.observe({ type: 'score', n: question.n, byClocks: true })

  await predict(['bento', 'ana', 'differs'])
  const first = whoIsFirst(await lab.showFiles([question, answer]))
  // The question was in a file before the answer was sent, so its position alone says nothing about the counters.
  return question.clock < answer.clock && question.time > answer.time ? first : OTHER
}

export const clockThatLies: Lesson = async (lab, predict) => {
  const show = (clocks: readonly ClockStatus[], laterMs?: number): void =>
    lab.observe({
      type: 'clocks',
      clocks: clocks.map((clock, index) => ({
        server: index + 1,
        machineMs: clock.rawOffsetMs,
        correctedMs: clock.offsetMs,
      })),
      ...(laterMs !== undefined && { laterMs }),
    })
  show(await untilAhead(lab, LIAR, 0))

  await predict(['follow', 'average', 'stay'])
  const before = await untilAhead(lab, LIAR, 0)
  await lab.break('clock', [LIAR], MINUTE_MS)
  // A server takes no correction that was measured before its clock went wrong.
  const { round } = (await untilAhead(lab, LIAR, MINUTE_MS))[LIAR - 1]!
  const after = await clocksWhen(lab, 'a round of the coordinator', (clocks) =>
    clocks.every((one) => one.round > round),
  )
  show(after)
  await lab.wait(WATCH_MS)
  const later = await untilAhead(lab, LIAR, MINUTE_MS)
  show(later, later[0]!.now - after[0]!.now)
  // The clock of server 1 was not touched, so its offset changes by as much as the agreed time has moved.
  const movedMs = before[0]!.rawOffsetMs - after[0]!.rawOffsetMs
  if (movedMs > MINUTE_MS - LEAST_MOVE_MS) return 'follow'
  if (movedMs > LEAST_MOVE_MS) return 'average'
  return after[LIAR - 1]!.offsetMs - later[LIAR - 1]!.offsetMs > LEAST_CORRECTION_MS ? 'stay' : OTHER
}
