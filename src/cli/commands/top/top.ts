/** `compasso top`: shows what the cluster is doing now. It asks only the console, whose port Docker publishes too. */

import { type Command, Option } from 'commander'
import { loadConfig } from '../../../platform/config/config.ts'
import { getJson } from '../../../platform/net/http.ts'
import type { Summary } from '../../../protocol/console/summary.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { readInterval } from '../../arguments/numbers.ts'
import { usesLogin } from '../../cluster/login.ts'
import { gatewayUrl } from '../../cluster/probe.ts'
import { startAdvice } from '../../cluster/starting.ts'
import { findMonitoringToken } from '../../cluster/tokens.ts'
import { EXIT, Failure, misuse } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { watch } from '../../terminal/watch.ts'
import { describeSummary } from './view.ts'

type Options = { interval: number; once?: true; json?: true; url?: string; limit?: number }

const LIMIT_MS = 20_000

const HELP = `
The command asks only the console. In a closed cluster, it needs the cluster's key or a login.
Rates and times cover the last five seconds at most.
  p50, p99  half of the requests, and 99 of 100, took at most this long, ms
  fsync     p99 of one write to the disk, ms
  behind    events that the server lacks and another had a moment ago
  queue     how full the fullest buffer of the process is

Examples:
  ./compasso top
  ./compasso top --once --json
  ./compasso top --url http://10.0.0.1:8080
`

/** With `--limit`, `top` is another name for the course's command `hits`. */
type Hits = { readHitsLimit(text: string): number; showHits(limit: number, json: boolean): Promise<void> }

export function addTop(program: Command, { readHitsLimit, showHits }: Hits): void {
  program
    .command('top')
    .description('Show live rates, latencies, connections, and who is behind.')
    .option('-i, --interval <seconds>', 'the time between refreshes', readInterval, 1)
    .option('--once', 'print once and end')
    .option('--url <url>', "the console (default: on the broker's host)")
    .option('--json', 'print JSON, one line per refresh')
    .addOption(
      new Option('-n, --limit <number>', 'list the most played tracks instead, like hits')
        .argParser(readHitsLimit)
        .conflicts(['interval', 'once', 'url']),
    )
    .addHelpText('after', HELP)
    .action(async ({ interval, once, json, limit, url = gatewayUrl(loadConfig()) }: Options) => {
      if (limit !== undefined) return showHits(limit, json === true)
      if (!/^http:\/\//.test(url) || !URL.canParse(url)) throw misuse(`--url must be like http://host:port, got ${url}`)
      // Without a console the command fails. If the console goes away later, the command waits for it.
      const first = await readSummary(url)
      if (once) return json ? printJson(first) : print(describeSummary(first).join('\n'))
      await watch(interval, json === true, {
        first,
        read: () => readSummary(url),
        lines: describeSummary,
        json: (seen) => seen,
      })
    })
}

/** Another console may belong to another cluster, so it gets the token only with ACCESS=keys. */
function tokenFor(url: string): string | undefined {
  const config = loadConfig()
  return config.access === 'keys' || url === gatewayUrl(config) ? findMonitoringToken(config) : undefined
}

async function readSummary(url: string): Promise<Summary> {
  const config = loadConfig()
  if (usesLogin(config) && url === gatewayUrl(config))
    return (await import('../../cluster/console.ts')).askConsole(config, '/summary')
  const answer = await getJson(new URL('/summary', url).href, LIMIT_MS, tokenFor(url)).catch((error: unknown) => {
    if (error instanceof SyntaxError) return null
    throw new Failure(`no console answers at ${url} — ${startAdvice(config)}, or use --url`, EXIT.unreachable)
  })
  if (isMap(answer) && Array.isArray(answer.servers) && Array.isArray(answer.others)) return answer as Summary
  const why = isMap(answer) && typeof answer.error === 'string' ? answer.error : 'another program may use this port'
  throw new Failure(`${url} sent no summary — ${why}`)
}
