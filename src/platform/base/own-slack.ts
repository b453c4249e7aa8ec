/** The slack of this process (protocol/slack.ts). It is measured with timers that run anyway. */
import { Slack } from '../../protocol/slack.ts'
import { perProcess } from './per-process.ts'

const own = perProcess(() => ({ slack: new Slack() }))

export const slackMs = (): number => own.slack.ms

/** The CPU time of all threads so far. It tells whether a late process has worked or waited. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** Like `setTimeout`, and notes how late the timer fires. */
export function setMeasuredTimeout(action: () => void, ms: number): NodeJS.Timeout {
  const dueAt = performance.now() + Math.max(0, ms)
  return setTimeout(() => {
    own.slack.fired(dueAt, performance.now())
    action()
  }, ms)
}
