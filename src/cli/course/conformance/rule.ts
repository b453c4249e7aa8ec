import type { Probe } from './probe.ts'

/**
 * `course`: rules that every server of the course's protocol keeps (◆). `full`: all further rules of
 * docs/reference/protocol.md.
 */
export type Level = 'course' | 'full'

export type Rule = {
  /** The meaning of an id never changes, so that reports can be compared. */
  id: string
  /** An anchor of docs/reference/protocol.md. */
  section: string
  level: Level
  /** The rule as one sentence, which the report prints. */
  says: string
  /** The ids of rules that must be ok before this one is tested. */
  needs?: readonly string[]
  /** Whether the rule needs a proxy to subscribe to. */
  proxy?: true
  /** @throws {Deviation} if the broker breaks the rule */
  check(probe: Probe): Promise<void>
}
