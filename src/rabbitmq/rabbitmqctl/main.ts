/**
 * Reads every command line of `rabbitmqctl` but the usual probes. It runs the subcommands that need no node, and the
 * verbs that need the cluster's key, which stands for RabbitMQ's Erlang cookie. It hands those that the node answers
 * back to the script. The script gives it the host and the health port of the node, and then its words.
 */
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { StartError } from '../../platform/base/start-error.ts'
import { type ClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { readKeyNote } from '../../platform/keys/key-note.ts'
import { monitoringToken } from '../../platform/keys/tokens.ts'
import { ListenerError, manageAmqp } from '../../platform/net/ask-listener.ts'
import { getJson, httpGet } from '../../platform/net/http.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { findGarbled, NOT_UTF8 } from '../../platform/text/replaced.ts'
import type { Data } from '../../protocol/envelope.ts'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'
import { SUBCOMMANDS } from './answer.ts'
import { CommandError, EXIT, type Flags, misuse, readWords, unavailable } from './call.ts'
import { choose, isForPrograms } from './choose.ts'
import { describeUsage, listSubcommands } from './help.ts'
import { VERBS } from './verbs/index.ts'
import type { Api } from './verbs/verb.ts'
import { WITHOUT_NODE } from './without-node.ts'

const SCRIPT = join(import.meta.dirname, '../../../../scripts/container/bin/rabbitmqctl')
const RETRY_MS = 250
const LONGEST_SECONDS = 2_000_000

const [host, port, ...typed] = process.argv.slice(2) as [string, string, ...string[]]
const words = typed.join() === '--version' ? ['version'] : typed
const nodeUrl = `http://${host}:${port}`
const listenerUrl = `http://${host}:${Number(port) - HEALTH_OFFSETS.node + HEALTH_OFFSETS.listener}`
const NO_NODE = `no node answers at ${host}:${port}; it may be starting, or this container runs none`
/** A reader such as `head` may end first. The stream is opened only here, because the script needs a blocking one. */
const print = (lines: readonly string[]): void =>
  void process.stdout.on('error', () => {}).write(lines.map((line) => `${line}\n`).join(''))

await run().catch((error: unknown) => {
  if (!(error instanceof CommandError)) throw error
  process.stderr.write(`Error:\n${escapeControls(error.message)}\n`)
  process.exitCode = error.exitCode
})

async function run(): Promise<void> {
  const { positionals, flags } = readWords(words)
  const [name = '', topic = ''] = positionals
  if (name === 'help' || flags.help) return print(helpFor(name === 'help' ? topic : name))
  if (findGarbled(words) !== -1) throw misuse(`argument ${findGarbled(words) + 1} ${NOT_UTF8}`)
  if (SUBCOMMANDS.has(name)) process.execve!(SCRIPT, [SCRIPT, ...words], { ...process.env, COMPASSO_SUBCOMMAND: name })
  if (!WITHOUT_NODE.has(name)) return runVerb()
  const { chosen, operands } = choose(words, WITHOUT_NODE)
  print(await chosen.run(operands, flags))
}

function helpFor(name: string): string[] {
  const names = [...SUBCOMMANDS.keys(), ...VERBS.keys(), ...WITHOUT_NODE.keys()]
  return names.includes(name) ? describeUsage(name) : listSubcommands(names)
}

async function runVerb(): Promise<void> {
  const { chosen: verb, operands, flags } = choose(words, VERBS)
  keepTime(flags)
  const key = await readKey()
  const { node, pid } = await awaitNode(flags, key)
  const call = { operands, flags, vhost: flags.vhost ?? '/', node, pid, api: apiWith(key) }
  const banner = isForPrograms(flags) ? null : verb.banner(call)
  if (banner !== null) print([escapeControls(banner)])
  const lines = await verb.run(call)
  const isList = verb.formatters !== undefined
  print(flags.formatter === 'json' && !isList ? [JSON.stringify({ result: 'ok', node })] : (lines ?? []))
}

function keepTime({ timeout = '60' }: Flags): void {
  if (timeout === 'infinity' || timeout === '-1') return
  if (!/^[1-9]\d*$/.test(timeout)) throw misuse('--timeout must be a number of seconds, at least 1')
  const end = (): never => {
    process.stderr.write(`Error:\nthe node has not answered within ${timeout} s; a change may still take effect\n`)
    process.exit(EXIT.timedOut)
  }
  setTimeout(end, 1000 * Math.min(Number(timeout), LONGEST_SECONDS)).unref()
}

async function askNode(asked: readonly string[], key: ClusterKey): Promise<{ code: number; output: string }> {
  const query = new URLSearchParams(asked.map((word): [string, string] => ['word', word]))
  const answer = await httpGet(`${nodeUrl}/rabbitmqctl?${query}`, new AbortController().signal, monitoringToken(key))
    .then(text)
    .catch(() => '')
  const [, code, output] = /^(\d+)\n(.*)$/s.exec(answer) ?? []
  if (output === undefined) throw unavailable(NO_NODE)
  return { code: Number(code), output }
}

/** Scripts often only sleep before their first verb, so it waits for a node that is not ready yet. */
async function awaitNode({ node }: Flags, key: ClusterKey): Promise<{ node: string; pid: number }> {
  for (; ; await sleep(RETRY_MS)) {
    const { code, output } = await askNode(['status', '--formatter=json', ...(node ? [`--node=${node}`] : [])], key)
    if (code === 0) return JSON.parse(output)
    if (!output.includes('is not ready')) throw new CommandError(code, output.replace(/^Error: |\n$/g, ''))
  }
}

async function readKey(): Promise<ClusterKey> {
  const variables = await getJson(`${nodeUrl}/variables`).catch(() => {
    throw unavailable(NO_NODE)
  })
  const { KEYS_DIR, note } = variables as Data
  const usual = process.env.KEYS_DIR || join(process.env.DATA_DIR || '/data', 'keys')
  try {
    return readClusterKey(String(KEYS_DIR ?? readKeyNote(Number(port), note)?.keysDir ?? usual))
  } catch (error) {
    if (!(error instanceof StartError)) throw error
    const why = `this needs the cluster's key; run it as root or as the node's user (${error.message})`
    throw new CommandError(EXIT.noPermission, why)
  }
}

function apiWith(key: ClusterKey): Api {
  return async (method, path, body) => {
    const { status, body: answer } = await manageAmqp([listenerUrl], key, { method, path, body }).catch((error) => {
      throw error instanceof ListenerError ? unavailable(error.message) : error
    })
    if (status < 300) return { found: answer }
    if (status === 404) return null
    const { reason, error } = (answer ?? {}) as Data
    throw unavailable(String(reason ?? error))
  }
}
