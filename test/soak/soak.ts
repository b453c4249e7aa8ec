/** Runs searches within a budget of time, and collects the commands that repeat their failures. */
import { type Command, hasFailure, repeatsIn, type Search, typed } from './plan.ts'

export type Soak = {
  minutes: number
  seed: number
  searches: readonly Search[]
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
  const { minutes, seed, searches, signal, now, print } = given
  const repeats: string[] = []
  const step = async (command: Command): Promise<void> => {
    const from = now()
    print(`… ${typed(command)}`)
    const { passed, output } = await given.run(command)
    const named = passed ? [] : repeatsIn(output)
    if (!passed && signal.aborted && !hasFailure(output)) return print(`- ${typed(command)}: interrupted`)
    if (!passed) print(output)
    if (!passed) repeats.push(...(named.length > 0 ? named : [typed(command)]))
    const seeds = /^\d+ seeds, \d+ failed/m.exec(output) ?? []
    print(`${passed ? '✔' : '✖'} ${typed(command)} (${[...seeds, `took ${(now() - from).toFixed(1)} min`].join(', ')})`)
  }

  for (const [index, search] of searches.entries()) {
    if (signal.aborted) break
    const shares = searches.slice(index).reduce((sum, { share }) => sum + share, 0)
    await step(search.command(Math.max(((minutes - now()) * search.share) / shares, LEAST_MINUTES), seed))
  }
  return repeats
}
