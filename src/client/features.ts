/** The level of rules that each feature needs. The Python package has the same table in `_features.py`. */
import type { Data } from '../protocol/envelope.ts'
import { LEVELS } from '../protocol/levels.ts'

/**
 * `names` matches the feature's services, and its fields after their service. The fields of `send` belong to
 * follow-ups.
 */
type Row = { level: number; names?: RegExp }

const FEATURES = {
  manyJobs: { level: LEVELS.fullJobs, names: /^enqueue jobs$/ },
  stacks: { level: LEVELS.fullJobs },
  jobFields: { level: LEVELS.fullJobs, names: /^((enqueue|send) (priority|meta)|send dedupe|queue\.extend progress)$/ },
  queueControls: { level: LEVELS.fullJobs, names: /^queue\.(purge|set (timeout_ms|rate|concurrency))$/ },
  schedules: { level: LEVELS.fullJobs, names: /^(schedules|schedule\.(set|delete))$/ },
  listeners: { level: LEVELS.terms, names: /^(routes(\.set)?|listener(\.hold)?|queue\.take upto)$/ },
  deletion: { level: LEVELS.terms, names: /^(channel\.delete|queue\.set (keep_bytes|deletable))$/ },
  overlap: { level: LEVELS.workflows, names: /^schedule\.set overlap$/ },
  /** The servers link steps to their parents, and report which jobs a lease still holds. */
  linkedSteps: { level: LEVELS.workflows },
  /** A take may ask for its jobs as lines. Python does not, because it decodes MessagePack in C. */
  jobLines: { level: LEVELS.fewerCommits },
  ahead: { level: LEVELS.fewerCommits, names: /^queue\.take ahead$/ },
  largeValues: { level: LEVELS.largeValues, names: /^upload:(begin|piece|end|read)$/ },
  /** From this level on, a take also says whether its job is in its last attempt. */
  fairJobs: {
    level: LEVELS.fairJobs,
    names: /^((enqueue|send|schedule\.set) dedupe_until|schedule\.set dedupe|queue\.set (per_key|dead_to|replace))$/,
  },
  deadKeep: { level: LEVELS.ageing, names: /^queue\.set dead_keep_ms$/ },
  forgetting: { level: LEVELS.ageing, names: /^service:forget$/ },
  waits: { level: LEVELS.waits, names: /^(wait:add|queue:signal|queue\.take waits|queue\.finish (parked|postponed))$/ },
  received: { level: LEVELS.receivedErrors, names: /^queue\.finish received$/ },
} satisfies Record<string, Row>

export type Feature = keyof typeof FEATURES

export const supports = (level: number, feature: Feature): boolean => level >= FEATURES[feature].level

/** @param name a service, or a service and a field with a space between them */
export const levelNeededBy = (name: string): number | undefined =>
  Object.values<Row>(FEATURES).find(({ names }) => names?.test(name))?.level

/** The level that a reply proves. Servers of version 0.2.0 state only `stacks`, and earlier servers nothing. */
export function statedLevel({ level, stacks }: Data): number {
  if (typeof level === 'number') return level
  return stacks === true ? FEATURES.stacks.level : 0
}
