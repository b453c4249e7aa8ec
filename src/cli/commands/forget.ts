/** `compasso forget`: removes a server that is gone for good, so that it no longer counts for the quorum. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Command, InvalidArgumentError } from 'commander'
import { type Config, loadConfig } from '../../platform/config/config.ts'
import { type AskTarget, ask, askRefStatus } from '../../platform/net/ask.ts'
import type { Rank } from '../../protocol/replica.ts'
import { readRefStatus } from '../../protocol/status.ts'
import { presenceOf, whyAbsent, whyDown } from '../cluster/down.ts'
import { keyOfRef } from '../cluster/keys.ts'
import { usesLogin } from '../cluster/login.ts'
import { inOneLine } from '../cluster/probe.ts'
import { readRoster } from '../cluster/status.ts'
import { EXIT, Failure } from '../failure.ts'
import { print, printJson } from '../terminal/output.ts'

const HELP = `
The majority is counted over all servers that have joined and were not removed. Only ref can remove one, and it refuses
while that server runs.

Examples:
  ./compasso forget 5
  ./compasso forget 5 --json
`

const LOOK_MS = 100
const LIMIT_MS = 15_000

export function addForget(program: Command): void {
  program
    .command('forget')
    .description('Remove a server that is gone for good.')
    .argument('<rank>', "the server's rank, as shown by status", readRank)
    .option('--json', 'print JSON: {"rank": …, "ranks": […]}; ranks are the servers that still count')
    .addHelpText('after', HELP)
    .action(async (rank: number, { json }: { json?: true }) => {
      const config = loadConfig()
      const ranks = await forget(await reachRef(config), rank)
      if (json === true) printJson({ rank, ranks })
      else print(`server ${rank} has been removed`)
    })
}

async function reachRef(config: Config): Promise<AskTarget> {
  if (usesLogin(config)) {
    const { refUrl, credentials, isRefAway } = await readRoster(config)
    if (isRefAway) throw new Failure('forget needs ref, which is down', EXIT.unreachable)
    return { url: refUrl!, port: 'ref', credentials }
  }
  await requireRef(config)
  return { url: config.refUrl, port: 'ref', credentials: (await keyOfRef(config)).credentials }
}

/** The servers can leave one of them out without ref, but cannot change which of them count. */
async function requireRef(config: Config): Promise<void> {
  const presence = await presenceOf('ref', config)
  if (presence === 'there') return
  const down = await whyDown('ref', presence, config)
  const why =
    down === null ? `: ${inOneLine(await whyAbsent('ref', presence, config))}` : `, which is down — ${down.advice}`
  throw new Failure(`forget needs ref${why}`, EXIT.unreachable)
}

/**
 * Waits until the servers have installed the view without the rank. If a fault replaces that view first, the rank
 * counts again (V7), and ref is asked once more.
 * @returns the ranks that still count
 */
async function forget(ref: AskTarget, rank: number): Promise<Rank[]> {
  // This refuses the ref of another cluster.
  await askRefStatus(ref)
  await ask(ref, 'forget', { rank })
  for (const until = performance.now() + LIMIT_MS; performance.now() < until; await sleep(LOOK_MS)) {
    const status = readRefStatus(await ask(ref, 'status', {}))
    if (status === null || status.settled === false) continue
    if (!status.ranks.includes(rank as Rank)) return status.ranks
    await ask(ref, 'forget', { rank })
  }
  throw new Error(`the servers have not installed the view without server ${rank}, so it may still count; see status`)
}

function readRank(text: string): number {
  if (!/^[1-9]\d{0,8}$/.test(text)) throw new InvalidArgumentError('a rank is a whole number, 1 or more')
  return Number(text)
}
