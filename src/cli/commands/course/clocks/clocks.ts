/** `compasso clocks`: shows the Lamport clock of every process, and the synchronisation of the servers' physical clocks. */

import type { Command } from 'commander'
import { type Config, loadConfig } from '../../../../platform/config/config.ts'
import { isColorSupported } from '../../../../platform/text/colours.ts'
import { readInterval } from '../../../arguments/numbers.ts'
import { print, printJson } from '../../../terminal/output.ts'
import { watch } from '../../../terminal/watch.ts'
import { type Clocks, readClocks } from './read.ts'
import { type Course, describeClocks, drawClocks, follow } from './view.ts'

type Options = { watch?: number | true; json?: true }

const HELP = `
lamport      the process's Lamport clock when it was asked
before, ms   how far a server's uncorrected clock is ahead of the agreed time
after, ms    the same for its corrected clock, which gives events their timestamps
± ms         the largest possible error of these two values; while it is unknown, they are not shown
ppm          the drift: how much faster than the agreed time the server's uncorrected clock runs
follows      the rank of the coordinator that the server follows, and the term
docs/internals/clocks.md explains both kinds of clocks.

Examples:
  ./compasso clocks --watch
  CLOCK_SKEW_MS=1:+3000,2:-2000,3:+500 npm start
`

export function addClocks(program: Command): void {
  program
    .command('clocks')
    .description('Show the clocks of all processes: Lamport clocks, physical offsets, coordinator.')
    .option('-w, --watch [seconds]', 'refresh until Ctrl-C, with a plot (default: every second)', readInterval)
    .option('--json', 'print JSON; with --watch, one line per refresh')
    .addHelpText('after', HELP)
    .action(async ({ watch: every, json }: Options) => {
      const config = loadConfig()
      if (every !== undefined) return watchClocks(config, every === true ? 1 : every, json === true)
      const clocks = await readClocks(config)
      if (json === true) printJson(asJson(config, clocks))
      else print(describeClocks(clocks).join('\n'))
    })
}

type Seen = Clocks | { error: string }
const asJson = ({ refUrl }: Config, seen: Seen): Record<string, unknown> => ({ ref: refUrl, ...seen })

/** Fails if the cluster does not answer at first. If it stops answering later, the command waits for it. */
async function watchClocks(config: Config, seconds: number, json: boolean): Promise<never> {
  const courses = new Map<string, Course>()
  const from = performance.now()
  const read = async (): Promise<Clocks> => {
    const clocks = await readClocks(config)
    follow(courses, clocks, (performance.now() - from) / 1000)
    return clocks
  }
  return watch(seconds, json, {
    first: await read(),
    read,
    lines: describeClocks,
    picture: (clocks, space) => drawClocks(clocks, [...courses.values()], space, isColorSupported),
    json: (seen) => asJson(config, seen),
  })
}
