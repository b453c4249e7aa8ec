/** Rule 1: what ends leaves nothing. A node holds no more after a year of habits than after its first months. */
import { DECLARED_LOGS } from '../../../src/services/logs.ts'
import { type Census, findFreshKeys, freshName, takeCensus } from '../census.ts'
import { ERASING, HABITS } from '../habits.ts'
import { type AgeingNode, DAY_MS, type Rule, YEAR_DAYS } from '../node.ts'
import { declare, run } from '../work.ts'

/** The first season fills the rings. Each habit runs so often in it, and in the rest of the year. */
const ROUNDS = { first: 8, later: 20 }
/** The smallest leak is one entry in each round. Less than this is the swing of a ring. */
const LEAK = 15
const FIRST_DAYS = 90
/** Before a census, nothing but one queue is used for so long. All policies must be shorter. */
const QUIET_DAYS = 40

/** Data without a policy must stay. So the defaults run without these habits, and may let these logs grow. */
const NEED_POLICY = ['chat', 'forgotten-job']
const KEPT_BY_DEFAULT = [...DECLARED_LOGS]
  .filter(([, { ends }]) => ends === 'by policy' || ends === 'by fallback')
  .map(([log]) => `lines of ${log}.jsonl`)

/** Runs the habits at once. Those that fail leave the set. */
export async function practise(node: AgeingNode, habits: Set<string>, round: number): Promise<void> {
  const one = async (name: string): Promise<void> => {
    if (!(await node.expect(`the habit ${name}`, () => HABITS[name]!(node, freshName(name, round), `own-${name}`))))
      habits.delete(name)
  }
  await Promise.all([...habits].map(one))
}

async function liveUntil(node: AgeingNode, day: number, groups: Set<string>[], rounds: number): Promise<Census> {
  const pauseMs = ((day - QUIET_DAYS - node.day) * DAY_MS) / (rounds * groups.length)
  for (const habits of groups)
    for (let round = 0; round < rounds; round += 2) {
      for (const number of [0, 1]) await practise(node, habits, 2 * node.day + number)
      await node.pass(2 * pauseMs)
    }
  for (const days of [1, 1, QUIET_DAYS - 8, 2, 2, 2]) {
    await run(node, 'steady')
    await node.pass(days * DAY_MS)
  }
  return takeCensus(node)
}

export const ends: Rule = {
  cases: Object.keys(HABITS),
  sharesNode: true,
  async judge(node, cases) {
    const mayKeep = node.setup.name === 'defaults'
    const chosen = cases.filter((name) => !mayKeep || !NEED_POLICY.includes(name))
    const groups = [true, false]
      .map((erases) => new Set(chosen.filter((name) => name in ERASING === erases)))
      .filter(({ size }) => size > 0)
    await declare(node, 'steady')
    // This fills the window of ids, also if few habits run.
    for (let part = 0; part < 4; part++) await run(node, 'steady', {}, {}, 500)
    const before = await liveUntil(node, FIRST_DAYS, groups, ROUNDS.first)
    const after = await liveUntil(node, YEAR_DAYS, groups, ROUNDS.later)
    for (const [place, { count, habits }] of after) {
      const earlier = before.get(place)?.count ?? 0
      const whose = habits.size === 0 ? '' : `; it names ${[...habits].sort().join(', ')}`
      const text = `${place}: ${earlier} on day ${FIRST_DAYS}, and ${count} after ${ROUNDS.later} more rounds${whose}`
      if (count - earlier >= LEAK && !(mayKeep && KEPT_BY_DEFAULT.includes(place))) node.failures.push(text)
      else if (count > earlier) node.notes.push(text)
    }
    for (const keys of findFreshKeys())
      if (keys.length >= ROUNDS.first + LEAK)
        node.failures.push(`a map or set in memory has ${keys.length} old names, from ${keys[0]} to ${keys.at(-1)}`)
  },
}
