/** What a soak does with its time. */
import { PROFILE_NAMES } from '../../sim/weather/weather.ts'
import { suiteOf, testFiles } from '../runner/files.ts'
import { hasSoakTests } from '../runner/tiers.ts'

/** The words after `npm run`. */
export type Command = readonly string[]

/** A test file, or a part of one. */
export type TestStep = {
  command: Command
  /** It begins only if this much time is left for tests. */
  minutes: number
  /** Real clusters under load would starve each other. */
  isAlone?: boolean
}

/** A program that takes all cores for as long as it is told. */
export type Search = { share: number; command(minutes: number, seed: number): Command }

/** The part of the budget that the tests may take. What they do not need goes to the searches. */
export const TESTS_SHARE = 0.5

/** This file alone would take a quarter of an hour, so each profile is a step. */
const WEATHER = 'sim/weather'
/** Only this file tests the manifests, so every soak that has the time begins with it. */
const KUBERNETES = 'docker/kubernetes'
const KUBERNETES_MINUTES = 12
const FILE_MINUTES = 3
const PROFILE_MINUTES = 0.4

/** The tests that CI leaves out. @param seed turns the list, so that short soaks do not always reach the same ones */
export function testSteps(seed: number): TestStep[] {
  const turned = <T>(list: readonly T[]): T[] => list.map((_, index) => list[(index + seed) % list.length]!)
  const files = testFiles().filter((name) => name !== WEATHER && name !== KUBERNETES && hasSoakTests(name))
  return [
    ...[KUBERNETES, ...turned(files)].map((name) => ({
      command: [suiteOf(name) === 'docker' ? 'test:docker' : 'test:all', '--', `${name}.test`],
      minutes: name === KUBERNETES ? KUBERNETES_MINUTES : FILE_MINUTES,
      isAlone: true,
    })),
    ...turned(PROFILE_NAMES).map((profile) => ({
      command: ['test:all', '--', `${WEATHER}.test`, `--test-name-pattern="${profile}"`],
      minutes: PROFILE_MINUTES,
    })),
  ]
}

const simulate =
  (...options: string[]): Search['command'] =>
  (minutes, seed) => ['sim', '--', '--from', `${seed}`, '--hours', (minutes / 60).toPrecision(3), ...options]

const chaos =
  (...options: string[]): Search['command'] =>
  (minutes, seed) => ['chaos', '--', ...options, '--seed', `${seed}`, '--minutes', minutes.toFixed(2)]

/** The simulator is first, because it finds a broken core soonest, and last, because it keeps to its time best. */
export const SEARCHES: readonly Search[] = [
  { share: 2, command: simulate('--queues') },
  { share: 1, command: simulate('--queues', '--priorities') },
  { share: 1, command: simulate('--queues', '--terms', '--cuts') },
  { share: 3, command: simulate('--amqp') },
  { share: 2, command: simulate('--cuts') },
  { share: 1, command: simulate('--cuts', '--mixed') },
  { share: 1, command: (minutes, seed) => ['fuzz', '--', '--seed', `${seed}`, '--minutes', minutes.toFixed(2)] },
  { share: 4, command: chaos() },
  { share: 2, command: chaos('--amqp') },
  { share: 5, command: simulate() },
]

/** The command as a person would type it. */
export const typed = (command: Command): string =>
  ['npm run', ...command.map((word) => (/^[\w:./=-]+$/.test(word) ? word : `'${word}'`))].join(' ')

/** The commands for single seeds that the simulator, the fuzzer and their tests print with each failure. */
export const repeatsIn = (output: string): string[] => [
  ...new Set(output.match(/npm run (?:sim|fuzz) -- [^\n]*--seed \d+[^\n]*/g)),
]

/** The tests and suites that Node's runner has skipped, each with its reason. A filter by name does not count. */
export const skipsIn = (output: string): string[] =>
  [...output.matchAll(/^ *[﹣▶✔] (.*) \([\d.]+ms\) # (?!test name does not match|TODO)(.*)$/gm)].map(
    ([, name, why]) => `${name}: ${why}`,
  )

/**
 * Whether a step that was interrupted had found a failure by then. Chaos still gives its verdict, and Node's runner has
 * printed each failed test with its time.
 */
export const hasFailure = (output: string): boolean =>
  repeatsIn(output).length > 0 || /^verdict: NOT CLEAN|^ *✖ (?!.*\.test\.js).*\([\d.]+ms\)$/m.test(output)
