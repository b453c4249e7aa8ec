/** `compasso conformance`: tests any broker against the rules of docs/reference/protocol.md. */

import { type Command, InvalidArgumentError, Option } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { loadConfig } from '../../../platform/config/config.ts'
import { requireThere } from '../../cluster/probe.ts'
import { servicesOfGateway } from '../../cluster/services.ts'
import { describeTarget, type Judged, linesFor, summary, toJson } from '../../course/conformance/report.ts'
import type { Level } from '../../course/conformance/rule.ts'
import type { Target } from '../../course/conformance/run.ts'
import { EXIT, Failure, misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { beforeLeaving } from '../../terminal/signals.ts'

type Options = { proxy?: string; level: Level; force?: true; json?: true }

const HELP = `
Connects like any client, and reports each rule as ok, as FAILED with what was expected and what came, or as skipped
with the reason. Creates users and channels whose names begin with "cf", and publishes messages there. The protocol
cannot delete them. Without a broker, the command tests a temporary Compasso cluster, and leaves nothing behind.

Levels: course (the rules that every server of the course's protocol keeps), full (all rules of docs/reference/protocol.md).
The exit code is 0 if no rule failed, 1 if one did, and 3 if the broker or proxy cannot be reached.

Examples:
  ./compasso conformance
  ./compasso conformance tcp://127.0.0.1:5555 --proxy tcp://127.0.0.1:5558
  ./compasso conformance tcp://127.0.0.1:5555 --level course --json
`

export function addConformance(program: Command): void {
  program
    .command('conformance')
    .description('Test any broker against the rules of the protocol.')
    .argument('[broker]', 'the endpoint for clients, tcp://host:port (default: a temporary cluster)', readUrl)
    .option('--proxy <url>', 'the endpoint for subscribers; without it, rules about publications are skipped', readUrl)
    .addOption(new Option('--level <level>', 'the rules to test').choices(['course', 'full']).default('full'))
    .option('--force', 'test your own Compasso cluster, although the test data stays in it')
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(async (broker: string | undefined, options: Options) => {
      process.exitCode = await (broker === undefined ? testTemporary(options) : testBroker(broker, options))
    })
}

async function testTemporary({ proxy, level, json }: Options): Promise<number> {
  if (proxy !== undefined) throw misuse(`--proxy needs a broker — ${commandName()} conformance --help`)
  const { launchTemporary } = await import('../../../run/launcher/temporary/cluster.ts')
  say('starting a temporary cluster')
  const cluster = launchTemporary()
  const remove = async (): Promise<void> => {
    cluster.stop()
    await cluster.ended
  }
  beforeLeaving(remove)
  const endpoints = await cluster.ready
  if (endpoints !== null) return conformance({ ...endpoints, level }, json === true).finally(remove)
  const failure = await cluster.ended
  if (failure === null) return EXIT.interrupted
  throw new Failure(failure)
}

async function testBroker(broker: string, { proxy, level, force, json }: Options): Promise<number> {
  if (force !== true && (await isOwnCluster(broker)))
    throw misuse(
      `the test would leave channels in your cluster for ever — ${commandName()} conformance alone tests a temporary cluster; --force tests this one`,
    )
  return conformance({ broker, proxy: proxy ?? null, level }, json === true)
}

/** Whether this is the Compasso cluster that the other commands use. A student's broker has its port, but no gateway. */
async function isOwnCluster(broker: string): Promise<boolean> {
  const plain = (url: string): string => url.replace('//localhost:', '//127.0.0.1:')
  return loadConfig().brokerUrls.map(plain).includes(plain(broker)) && (await servicesOfGateway()) !== null
}

function readUrl(text: string): string {
  const port = Number(/^tcp:\/\/[^\s/]+:(\d{1,5})$/.exec(text)?.[1])
  if (port >= 1 && port <= 65_535) return text
  throw new InvalidArgumentError('It must be tcp://host:port.')
}

async function conformance(target: Target, json: boolean): Promise<number> {
  await requireThere('broker', [target.broker])
  if (target.proxy !== null) await requireThere('proxy', [target.proxy])
  const { rulesOf } = await import('../../course/conformance/rules/index.ts')
  const { runRules } = await import('../../course/conformance/run.ts')
  const rules = rulesOf(target.level)
  const width = Math.max(...rules.map(({ id }) => id.length))
  const judged: Judged[] = []
  if (!json) print(describeTarget(target))
  await runRules(rules, target, (rule, verdict) => {
    const before = judged.at(-1)?.rule ?? null
    judged.push({ rule, verdict })
    if (!json) print(linesFor({ rule, verdict }, before, width).join('\n'))
  })
  if (json) printJson(toJson(target, judged))
  else print(`\n${summary(judged)}`)
  return judged.some(({ verdict }) => verdict.result === 'failed') ? EXIT.failed : EXIT.ok
}
