/** Runs steps within a budget of time, and collects the commands that repeat their failures. */
import { type Command, hasFailure, repeatsIn, type Search, skipsIn, TESTS_SHARE, type TestStep, typed } from './plan.ts'

export type Soak = {
  minutes: number
  seed: number
  tests: readonly TestStep[]
  searches: readonly Search[]
  /** How many tests of the simulator run at the same time. */
  atOnce: number
  /** Once it is aborted, nothing more begins, and a step that ends without a verdict has not failed. */
  signal: AbortSignal
  run(command: Command): Promise<{ passed: boolean; output: string }>
  /** The minutes since the start. */
  now(): number
  print(text: string): void
}

/** A search gets at least this long, even if the budget is used up. */
const LEAST_MINUTES = 0.05

/** @returns the commands that repeat the failures */
export async function soak(given: Soak): Promise<string[]> {
  const { minutes, seed, tests, searches, signal, now, print } = given
  const repeats: string[] = []
  const skipped: string[] = []
  const step = async (command: Command): Promise<void> => {
    const from = now()
    print(`… ${typed(command)}`)
    const { passed, output } = await given.run(command)
    const named = passed ? [] : repeatsIn(output)
    if (!passed && signal.aborted && !hasFailure(output)) return print(`- ${typed(command)}: interrupted`)
    if (!passed) print(output)
    if (!passed) repeats.push(...(named.length > 0 ? named : [typed(command)]))
    const skips = skipsIn(output)
    skipped.push(...skips.map((skip) => `${typed(command)}: ${skip}`))
    const seeds = /^\d+ seeds, \d+ failed/m.exec(output) ?? []
    const notes = [...seeds, ...(skips.length > 0 ? [`${skips.length} skipped`] : [])]
    const mark = !passed ? '✖' : /^ℹ pass 0$/m.test(output) ? '-' : '✔'
    print(`${mark} ${typed(command)} (${[...notes, `took ${(now() - from).toFixed(1)} min`].join(', ')})`)
  }

  let leftOut = 0
  const runTests = async (waiting: Iterable<TestStep>): Promise<void> => {
    for (const test of waiting) {
      const least = test.minutes / TESTS_SHARE
      if (test === tests[0] && least >= minutes)
        skipped.push(`${typed(test.command)}: this needs a soak of more than ${least} min`)
      if (signal.aborted || now() + test.minutes > minutes * TESTS_SHARE) leftOut++
      else await step(test.command)
    }
  }
  await runTests(tests.filter(({ isAlone }) => isAlone))
  const others = tests.filter(({ isAlone }) => !isAlone).values()
  await Promise.all(Array.from({ length: given.atOnce }, () => runTests(others)))
  if (leftOut > 0 && !signal.aborted) print(`- no time for ${leftOut} of the ${tests.length} tests that CI leaves out`)

  for (const [index, search] of searches.entries()) {
    if (signal.aborted) break
    const shares = searches.slice(index).reduce((sum, { share }) => sum + share, 0)
    await step(search.command(Math.max(((minutes - now()) * search.share) / shares, LEAST_MINUTES), seed))
  }
  if (skipped.length > 0) print(`\nThese tests were skipped:\n  ${skipped.join('\n  ')}`)
  return repeats
}
