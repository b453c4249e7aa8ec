/**
 * The process of one set-up, in the shrunken copy. `trials.js SETUP [RULE [CASE...]]` gives each trial a new node in the
 * working directory, and prints its `Verdict` as a line of JSON.
 */
import '../virtual/disk.ts'
import '../virtual/threads.ts'
import { cpuMs } from '../../src/platform/base/own-slack.ts'
import { Violation } from '../checks/violation.ts'
import { AgeingNode, type Rule } from './node.ts'
import { caps } from './rules/caps.ts'
import { costs } from './rules/costs.ts'
import { coverage } from './rules/coverage.ts'
import { ends } from './rules/ends.ts'
import { history } from './rules/history.ts'
import { limits } from './rules/limits.ts'
import { logins } from './rules/logins.ts'
import { waits } from './rules/waits.ts'
import type { Verdict } from './run.ts'
import { readSetup, type Setup } from './setups.ts'

const RULES: Readonly<Record<string, Rule>> = { coverage, ends, costs, limits, history, caps, waits, logins }

function requireAmong(word: string, known: readonly string[], what: string): void {
  if (known.includes(word)) return
  console.error(`${JSON.stringify(word)} is none of the ${what}: ${known.join(', ')}`)
  process.exit(1)
}

async function runTrial(name: string, rule: Rule, cases: string[]): Promise<void> {
  const [node, before] = [new AgeingNode(setup), cpuMs()]
  let crash: string | null = null
  try {
    await node.live(() => rule.judge(node, cases))
  } catch (error) {
    if (error instanceof Violation) node.failures.push(error.message)
    else crash = `crashed on day ${node.day}: ${(error as Error).stack}`
  }
  const notes = [...node.notes, ...new Map(node.warnings.map((one) => [one.msg, JSON.stringify(one)])).values()]
  const verdict: Verdict = { name, failures: node.failures, crash, notes, cpuMs: cpuMs() - before }
  await new Promise((done) => process.stdout.write(`${JSON.stringify(verdict)}\n`, done))
}

const [setupName, ruleName, ...chosen] = process.argv.slice(2)
const setup = readSetup(setupName as Setup['name'])
if (ruleName !== undefined) requireAmong(ruleName, Object.keys(RULES), 'rules')
for (const name of ruleName === undefined ? Object.keys(RULES) : [ruleName]) {
  const rule = RULES[name]!
  for (const word of chosen) requireAmong(word, rule.cases, `cases of ${name}`)
  const cases =
    chosen.length > 0 ? chosen : ((setup.name === 'defaults' ? rule.withDefaults : rule.withChecklist) ?? rule.cases)
  if (rule.sharesNode) await runTrial([setup.name, name, ...chosen].join(' '), rule, cases)
  else for (const one of cases) await runTrial(`${setup.name} ${name} ${one}`, rule, [one])
}
// The servers' sockets for the proxy are real, although they connect to nothing.
process.exit(0)
