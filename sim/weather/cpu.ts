/** A machine with little CPU time. The work of all processes waits in one queue, so each message delays all others. */
import type { Slack } from '../../src/protocol/slack.ts'
import type { World } from '../world.ts'

/** Each kind of work needs the CPU so many times in a row, for so many ms of a whole core. */
const WORK = {
  message: { turns: 1, ms: 0.4 },
  timer: { turns: 1, ms: 0.15 },
  fsync: { turns: 1, ms: 0.3 },
  'step of a checkpoint': { turns: 5, ms: 0.5 },
  start: { turns: 20, ms: 5 },
  'other program': { turns: 3, ms: 4 },
}

/** Runs `action` when the work is done; at once if the weather does not limit the CPU. */
export function compute(world: World, kind: keyof typeof WORK, action: () => void): void {
  const { schedule, weather, cpu } = world
  const { turns, ms } = WORK[kind]
  const take = (left: number): void => {
    if (left === 0 || weather.cpu === null || !world.raging) return action()
    // When the faults stop, all waiting work gets done.
    cpu.busyUntil = Math.min(Math.max(cpu.busyUntil, schedule.now) + Math.round(ms / weather.cpu), weather.rage)
    schedule.after(cpu.busyUntil - schedule.now, () => take(left - 1))
  }
  take(turns)
}

/** A timer of a process, from which it learns its slack. */
export function setTimer(world: World, slack: Slack, ms: number, action: () => void): void {
  const { schedule } = world
  if (world.weather.cpu === null) return schedule.after(ms, action)
  const dueAt = schedule.now + Math.ceil(ms)
  const fire = (): void => {
    slack.fired(dueAt, schedule.now)
    action()
  }
  schedule.after(Math.ceil(ms), () => compute(world, 'timer', fire))
}
