/** Tests the rules one after the other. If the broker stops answering, all remaining rules are skipped. */
import { randomBytes } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDoneWithin } from '../../../platform/base/done-within.ts'
import { Deviation, NotApplicable, Silence } from './deviation.ts'
import { createProbe, type Probe } from './probe.ts'
import type { Level, Rule } from './rule.ts'

export type Target = { broker: string; proxy: string | null; level: Level }

export type Verdict =
  { result: 'ok' } | { result: 'failed'; expected: string; got: string } | { result: 'skipped'; why: string }

/** The time limit for a whole rule. Each of its requests has a shorter one. */
const RULE_MS = 60_000
const PAUSES_MS = [500, 1000, 2000, 4000, 8000]

/** @param onVerdict called for each rule as soon as it has been tested */
export async function runRules(
  rules: readonly Rule[],
  target: Target,
  onVerdict: (rule: Rule, verdict: Verdict) => void,
): Promise<void> {
  const unique = `cf${randomBytes(4).toString('hex')}`
  const clock = { value: 0 }
  const broken = new Set<string>()
  let silentSince: string | null = null
  for (const [index, rule] of rules.entries()) {
    const why = whyNot(rule, target, broken, silentSince)
    if (why !== null) {
      broken.add(rule.id)
      onVerdict(rule, { result: 'skipped', why })
      continue
    }
    const { verdict, silent } = await tryUndisturbed(rule, target, `${unique}-${index}`, clock)
    if (verdict.result !== 'ok') broken.add(rule.id)
    onVerdict(rule, verdict)
    if (silent && !(await isThere(createProbe(target, unique, clock)))) silentSince = rule.id
  }
}

function whyNot(rule: Rule, target: Target, broken: ReadonlySet<string>, silentSince: string | null): string | null {
  if (silentSince !== null) return `the broker has not answered since ${silentSince}`
  const missing = (rule.needs ?? []).find((id) => broken.has(id))
  if (missing !== undefined) return `needs ${missing}`
  return rule.proxy === true && target.proxy === null ? 'no --proxy was given' : null
}

type Trial = { verdict: Verdict; silent: boolean; disturbed: boolean }

/**
 * Tests a rule. If a reply said "not now", because a server had died or was overloaded, tests the rule again with other names.
 */
async function tryUndisturbed(rule: Rule, target: Target, unique: string, clock: { value: number }): Promise<Trial> {
  for (const [attempt, pauseMs] of PAUSES_MS.entries()) {
    const trial = await tryCheck(
      rule.check,
      createProbe(target, attempt === 0 ? unique : `${unique}.${attempt}`, clock),
    )
    if (!trial.disturbed) return trial
    await sleep(pauseMs)
  }
  return tryCheck(rule.check, createProbe(target, `${unique}.${PAUSES_MS.length}`, clock))
}

/** Closes the probe afterwards. */
async function tryCheck(check: (probe: Probe) => Promise<unknown>, probe: Probe): Promise<Trial> {
  const checking = check(probe)
  try {
    if (!(await isDoneWithin(checking, RULE_MS))) throw new Silence('an end', `none in ${RULE_MS / 1000} s`)
    return { verdict: { result: 'ok' }, silent: false, disturbed: probe.disturbed }
  } catch (error) {
    const { disturbed } = probe
    if (error instanceof NotApplicable)
      return { verdict: { result: 'skipped', why: error.message }, silent: false, disturbed }
    if (!(error instanceof Deviation)) throw error
    const { expected, got } = error
    return { verdict: { result: 'failed', expected, got }, silent: error instanceof Silence, disturbed }
  } finally {
    probe.close()
  }
}

/** Whether the broker answers the simplest request, with any reply. */
async function isThere(probe: Probe): Promise<boolean> {
  const { silent } = await tryCheck(() => probe.ask('users'), probe)
  return !silent
}
