/** `compasso keys add`: makes a key, and gives its owner a file or a bearer token. */

import { existsSync, writeFileSync } from 'node:fs'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { ClientKey } from '../../../platform/keys/client-keys.ts'
import { isSeenByGit } from '../../../platform/keys/git.ts'
import { formatKeyFile, type KeyFile } from '../../../platform/keys/key-file.ts'
import { makePair } from '../../../platform/keys/pair.ts'
import { isRetired } from '../../../platform/keys/retired.ts'
import { makeKeyToken } from '../../../platform/keys/tokens.ts'
import { shellArguments, shellWord } from '../../../protocol/display/shell.ts'
import { quote } from '../../../protocol/errors.ts'
import { KEY_LIMITS, KEY_RIGHTS } from '../../../protocol/rights.ts'
import { isServedName, SERVED_NAME_FORM } from '../../../protocol/served.ts'
import { usesLogin } from '../../cluster/login.ts'
import { isLocal } from '../../cluster/probe.ts'
import { Failure, fileError, misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { PATTERNS_HELP, type RightsOptions, rightsOf, tellRights, withRights, withRightsOptions } from './rights.ts'
import { describeKey, NEEDS_ACCESS, nextVersion, openList, type SharedList } from './shared-list.ts'

type Options = RightsOptions & { worker?: string; http?: true; host?: string; out?: string; json?: true }

/** What the key's owner gets, and the half that the cluster keeps. */
type Secret = { text: string; publicKey: Buffer }

const HELP = `
The file contains the cluster's addresses and a secret key, of which the cluster keeps no copy.
With --worker, the key opens the port of a service in BROKER_ROUTES. For any other service, it is a client's key that
may also serve that name. With --http, the command prints a bearer token for /rpc, /events and AMQP in place of a file.
${PATTERNS_HELP}

Examples:
  ./compasso keys add ana
  ./compasso keys add ana --host chat.example.org
  ./compasso keys add shop --send 'orders.*' --read 'orders.*'
  ./compasso keys add hook --http --send orders.new
  ./compasso keys add calculator --worker mean
  ./compasso keys add thumbnails --worker resize
`

export function defineAdd(command: Command): void {
  withRightsOptions(command)
    .description('Create a key, and write the file that its owner needs.')
    .option('--worker <service>', 'create the key for the RPC workers of a service')
    .addOption(new Option('--http', 'create a bearer token for the HTTP gateway').conflicts(['worker', 'host']))
    .option('--host <host>', 'the name or address at which its owner reaches the cluster', readHost)
    .option('-o, --out <file>', 'the file to write, or - for standard output (default: NAME.key; with --http, -)')
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(add)
}

async function add(name: string, options: Options): Promise<void> {
  const { http, out = http ? '-' : `${name}.key`, json } = options
  const rights = rightsOf(options)
  const { config, areInUse, derive, keys: listed, change } = await openList()
  const keys = listed.filter((key) => !isRetired(key))
  if (keys.some((key) => key.name === name))
    throw new Failure(
      `${name} has a key already — to replace it, first run ${commandName()} keys remove ${shellArguments([name])}`,
    )
  if (keys.length >= KEY_LIMITS.keys)
    throw new Failure(`a cluster may have at most ${KEY_LIMITS.keys} keys — ${commandName()} keys remove deletes one`)
  if (out !== '-' && existsSync(out)) throw new Failure(`${out} exists — delete it, or choose another file with --out`)
  const role = roleOf(config, options.worker)
  const { withoutForeignAddresses } = await import('../../cluster/own-addresses.ts')
  const addresses = addressesFor(http ? config : await withoutForeignAddresses(config), options)
  const { text, publicKey } = await (http ? makeToken(derive) : makeFile(derive, name, addresses))
  const key = withRights({ name, publicKey, ...role, ...(http && { http }), version: nextVersion() }, rights)
  if (out !== '-') writeKey(out, text)
  await change([key])
  if (!areInUse) say(NEEDS_ACCESS)
  if (out === '-' && http && json) return printJson({ ...describeKey(key), token: text.trim() })
  if (out === '-' && http) say(tellRights(key))
  if (out === '-') return void process.stdout.write(text)
  if (isSeenByGit(out)) say(`git does not ignore ${out}, which is secret — add it to .gitignore`)
  if (json) return printJson({ ...describeKey(key), file: out })
  print(`wrote ${out} for ${http ? 'the HTTP gateway' : addresses.broker.join(', ')}; keep it secret`)
  if (role.worker !== null) return
  print(tellRights(key))
  const command =
    role.serves !== undefined ? `serve ${role.serves} -- cat` : rights === undefined ? 'channels' : `call ${KEY_RIGHTS}`
  if (!http) print(`try it: KEY_FILE=${shellWord(out)} ${commandName()} ${command}`)
}

/** In a container, and as the user of a service, the current folder is seldom writable. */
function writeKey(file: string, text: string): void {
  try {
    writeFileSync(file, text, { mode: 0o600, flag: 'wx' })
  } catch (error) {
    const why = fileError(error as NodeJS.ErrnoException) ?? (error as Error).message
    throw new Failure(`${why} — no key was made; choose another file with --out, or print the key with --out -`)
  }
}

async function makeFile(derive: SharedList['derive'], name: string, to: Omit<KeyFile, 'credentials'>): Promise<Secret> {
  const [pair, serverKey] = [makePair(), Buffer.from(await derive('serverKey'), 'hex')]
  return { text: formatKeyFile(name, { ...to, credentials: { ...pair, serverKey } }), publicKey: pair.publicKey }
}

async function makeToken(derive: SharedList['derive']): Promise<Secret> {
  const token = makeKeyToken()
  return { text: `${token}\n`, publicKey: Buffer.from(await derive('publicKeyOfToken', token), 'hex') }
}

function roleOf({ brokerRoutes }: Config, service: string | undefined): Pick<ClientKey, 'worker' | 'serves'> {
  if (service === undefined || brokerRoutes.has(service)) return { worker: service ?? null }
  if (isServedName(service)) return { worker: null, serves: service }
  const why = `BROKER_ROUTES has no service ${quote(service)}, and a worker's own name must be ${SERVED_NAME_FORM}`
  throw misuse(why)
}

export function addressesFor(config: Config, { worker, host }: Options): Omit<KeyFile, 'credentials'> {
  const workerPort = worker === undefined ? undefined : config.brokerRoutes.get(worker)
  const fromOutside = (urls: string[], port?: number): string[] => {
    const hostOf = (url: string): string => host ?? (isLocal(url) ? config.advertiseHost : new URL(url).hostname)
    return [...new Set(urls.map((url) => `tcp://${hostOf(url)}:${port ?? new URL(url).port}`))]
  }
  const { brokerUrls, proxyOutUrls, proxyOutPort } = config
  // A login on another machine needs only BROKER_URL, and then has the default address of the proxy.
  const isFromAfar = usesLogin(config) && proxyOutUrls.every(isLocal) && !brokerUrls.some(isLocal)
  const proxy = isFromAfar ? fromOutside(brokerUrls, proxyOutPort) : fromOutside(proxyOutUrls)
  return { broker: fromOutside(brokerUrls, workerPort), proxy }
}

function readHost(text: string): string {
  if (/^[\w.-]+$/.test(text)) return text
  throw new InvalidArgumentError('a host is a name or an IPv4 address, without a port')
}
