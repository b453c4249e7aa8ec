/** What a soak does with its time. */

/** The words after `npm run`. */
export type Command = readonly string[]

/** A program that takes all cores for as long as it is told. */
export type Search = { share: number; command(minutes: number, seed: number): Command }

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
  { share: 1, command: simulate('--profile', 'jobs') },
  { share: 1, command: simulate('--profile', 'records') },
  { share: 1, command: simulate('--profile', 'handlers') },
  { share: 2, command: simulate('--cuts') },
  { share: 1, command: simulate('--cuts', '--mixed') },
  { share: 1, command: simulate('--careless') },
  { share: 1, command: (minutes, seed) => ['fuzz', '--', '--seed', `${seed}`, '--minutes', minutes.toFixed(2)] },
  { share: 4, command: chaos() },
  { share: 2, command: chaos('--amqp') },
  { share: 5, command: simulate() },
]

/** The command as a person would type it. */
export const typed = (command: Command): string =>
  ['npm run', ...command.map((word) => (/^[\w:./=-]+$/.test(word) ? word : `'${word}'`))].join(' ')

/** The commands for single seeds that the simulator and the fuzzer print with each failure. */
export const repeatsIn = (output: string): string[] => [
  ...new Set(output.match(/npm run (?:sim|fuzz) -- [^\n]*--seed \d+[^\n]*/g)),
]

/** Whether a search that was interrupted had found a failure by then. Chaos still gives its verdict. */
export const hasFailure = (output: string): boolean =>
  repeatsIn(output).length > 0 || /^verdict: NOT CLEAN/m.test(output)
