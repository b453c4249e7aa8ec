/** The lessons about clocks that are wrong. */
import type { ClockStatus } from '../../../protocol/clock-status.ts'
import type { Line } from '../../../protocol/console/lab.ts'
import type { Experiment } from '../experiment.ts'
import { type Lesson, OTHER, sayThrough, stampOf, whoIsFirst } from './lesson.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** A trace states the clock's error when it is sent, so the clock has to stay wrong for this long after a message. */
const TRACE_MS = 600
/** The server whose clock is set wrong. */
const LIAR = 2

/** Waits until the cluster has measured that a server's clock is about `ms` ahead of another's. @returns all clocks */
export function measured(lab: Experiment, server: number, ms: number): Promise<ClockStatus[]> {
  return lab.until('the servers to compare their clocks', async () => {
    const clocks = (await lab.look()).flatMap(({ time }) => time ?? [])
    if (clocks.length < lab.servers.length) return false
    const ahead = clocks[server - 1]!.rawOffsetMs - clocks[server % clocks.length]!.rawOffsetMs
    return Math.abs(ahead - ms) < MINUTE_MS / 2 && clocks
  })
}

export const heardBeforeSaid: Lesson = async (lab, predict) => {
  await lab.break('clock', [LIAR], MINUTE_MS)
  const clocks = await measured(lab, LIAR, MINUTE_MS)
  const question = await sayThrough(lab, (server) => server === LIAR, 'ana', 'Samba?')
  const answer = await sayThrough(lab, (server) => server !== LIAR, 'bento', 'Samba!')
  const stamp = (line: Line) => ({ ...stampOf(line), machineTime: line.time + clocks[line.server - 1]!.rawOffsetMs })
  lab.observe({ type: 'stamps', stamps: [stamp(question), stamp(answer)] })
  await lab.wait(TRACE_MS)
  lab.observe({ type: 'score', n: question.n, byClocks: true })

  await predict(['bento', 'ana', 'differs'])
  return whoIsFirst(await lab.showFiles([question, answer]))
}

export const clockThatLies: Lesson = async (lab, predict) => {
  const show = (clocks: readonly ClockStatus[]): void =>
    lab.observe({
      type: 'clocks',
      clocks: clocks.map((clock, index) => ({
        server: index + 1,
        machineMs: clock.rawOffsetMs,
        correctedMs: clock.offsetMs,
      })),
    })
  const before = await measured(lab, LIAR, 0)
  show(before)

  await predict(['follow', 'average', 'stay'])
  await lab.break('clock', [LIAR], HOUR_MS)
  const after = await measured(lab, LIAR, HOUR_MS)
  show(after)
  // The clock of server 1 was not touched, so its offset changes by as much as the agreed time has moved.
  const moved = before[0]!.rawOffsetMs - after[0]!.rawOffsetMs
  if (moved > HOUR_MS - MINUTE_MS) return 'follow'
  if (moved > MINUTE_MS) return 'average'
  const line = await sayThrough(lab, (server) => server === LIAR, 'ana', 'Tempo!')
  return Math.abs(line.time - after[0]!.now) < MINUTE_MS ? 'stay' : OTHER
}
