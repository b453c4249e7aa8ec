/** `compasso keys`: manages the keys of clients and workers. It changes files, which broker and proxy watch. */

import { existsSync, writeFileSync } from 'node:fs'
import { type Command, InvalidArgumentError } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import {
  type ClientKey,
  isKeyName,
  listClientKeys,
  removeClientKey,
  storeClientKey,
} from '../../../platform/keys/client-keys.ts'
import { readClusterKey } from '../../../platform/keys/cluster-key.ts'
import { isSeenByGit } from '../../../platform/keys/git.ts'
import { formatKeyFile, type KeyFile } from '../../../platform/keys/key-file.ts'
import { fingerprint, makePair } from '../../../platform/keys/pair.ts'
import { shellWord } from '../../../platform/text/shell.ts'
import { quote } from '../../../protocol/errors.ts'
import { KEY_LIMITS } from '../../../protocol/rights.ts'
import { isServedName, SERVED_NAME_FORM } from '../../../protocol/served.ts'
import { isLocal } from '../../cluster/probe.ts'
import { Failure, misuse } from '../../failure.ts'
import { print, printJson, say, tableOf } from '../../terminal/output.ts'
import { PATTERNS_HELP, type RightsOptions, rightsOf, showRights, withRightsOptions } from './rights.ts'

type SetOptions = RightsOptions & { all?: true; json?: true }
type AddOptions = RightsOptions & { worker?: string; host?: string; out?: string; json?: true }

const NEEDS_ACCESS = 'keys work only if the cluster runs with ACCESS=keys'

const HELP = `
With ACCESS=keys, clients, subscribers and workers need a key. Run these commands on the cluster's machine, with its
DATA_DIR. A running cluster follows within a second. See docs/security.md.

Examples:
  ./compasso keys add ana
  KEY_FILE=ana.key ./compasso channels
  ./compasso keys list
  ./compasso keys remove ana
`

const ADD_HELP = `
The file contains the cluster's addresses and a secret key, of which the cluster keeps no copy.
With --worker, the key opens the port of a service in BROKER_ROUTES. For any other service, it is a client's key that
may also serve that name.
${PATTERNS_HELP}

Examples:
  ./compasso keys add ana
  ./compasso keys add ana --host chat.example.org
  ./compasso keys add shop --send 'orders.*' --read 'orders.*'
  ./compasso keys add calculator --worker mean
  ./compasso keys add thumbnails --worker resize
`

const SET_HELP = `
The new rights replace all old ones. The key's file stays the same.
${PATTERNS_HELP}

Examples:
  ./compasso keys set shop --send 'orders.*' --work emails
  ./compasso keys set shop --all
`

export function addKeys(program: Command): void {
  const keys = program
    .command('keys')
    .description('Add, list, limit and remove the keys of clients.')
    .addHelpText('after', HELP)
  withRightsOptions(keys.command('add'))
    .description('Make a key, and write the file that its owner needs.')
    .argument('<name>', 'whose key it is', readName)
    .option('--worker <service>', 'make it for the workers of a service')
    .option('--host <host>', 'the name or address at which its owner reaches the cluster', readHost)
    .option('-o, --out <file>', 'the file to write, or - for standard output (default: NAME.key)')
    .option('--json', 'print JSON')
    .addHelpText('after', ADD_HELP)
    .action(add)
  withRightsOptions(keys.command('set'))
    .description('Change the rights of a key, also for its open connections.')
    .argument('<name>', 'whose key it is', readName)
    .option('--all', 'give it all rights')
    .option('--json', 'print JSON')
    .addHelpText('after', SET_HELP)
    .action(set)
  keys
    .command('list')
    .description('List the keys that may connect.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExamples:\n  ./compasso keys list\n')
    .action(({ json }: { json?: true }) => {
      const all = openKeys().listed.map(describe)
      const rows = all.map(({ name, key, worker, rights }) => {
        const role = worker === null ? 'a client' : `workers of ${worker}`
        return [name, key, rights === undefined ? role : `${role}, only ${showRights(rights)}`]
      })
      if (json === true) printJson({ keys: all })
      else if (all.length === 0) print(`there are no keys; ${commandName()} keys add NAME makes one`)
      else print(tableOf(['name', 'key', 'for'], rows).join('\n'))
    })
  keys
    .command('remove')
    .description('Remove a key, and end its connections.')
    .argument('<name>', 'whose key it is', readName)
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExamples:\n  ./compasso keys remove ana\n')
    .action((name: string, { json }: { json?: true }) => {
      const { config, listed } = openKeys()
      const found = keysOf(name, listed)
      for (const key of found) removeClientKey(config.keysDir, key)
      if (json === true) printJson(describe(found[0]!))
      else print(`the key of ${name} has been removed`)
    })
}

/** Reads the cluster's key too, so that a wrong DATA_DIR is an error and not an empty list. */
function openKeys(): { config: Config; serverKey: Buffer; listed: ClientKey[] } {
  const config = loadConfig()
  const { serverKey } = readClusterKey(config.keysDir).credentials
  return { config, serverKey, listed: listClientKeys(config.keysDir) }
}

/** Folders of several machines may have been merged, so a name can have more than one. @throws {Failure} if none */
function keysOf(name: string, listed: readonly ClientKey[]): ClientKey[] {
  const found = listed.filter((key) => key.name === name)
  if (found.length === 0) throw new Failure(`${name} has no key — ${commandName()} keys list shows who has`)
  return found
}

function set(name: string, options: SetOptions): void {
  const rights = rightsOf(options)
  if ((rights === undefined) !== (options.all === true))
    throw misuse('give either --all, or the rights with --send, --work, --read and --manage')
  const { config, listed } = openKeys()
  const changed = keysOf(name, listed).map(({ rights: _, ...key }) => withRights(key, rights))
  for (const key of changed) storeClientKey(config.keysDir, key)
  if (config.access !== 'keys') say(NEEDS_ACCESS)
  if (options.json === true) printJson(describe(changed[0]!))
  else print(`the key of ${name} has ${rights === undefined ? 'all rights' : `only ${showRights(rights)}`}`)
}

function withRights(key: ClientKey, rights: ClientKey['rights']): ClientKey {
  if (rights === undefined) return key
  if (key.worker === null) return { ...key, rights }
  throw misuse(`a key for ${key.worker} opens only that port of BROKER_ROUTES, so it takes no rights`)
}

function add(name: string, options: AddOptions): void {
  const { out = `${name}.key`, json } = options
  const rights = rightsOf(options)
  const { config, serverKey, listed } = openKeys()
  if (listed.some((key) => key.name === name))
    throw new Failure(`${name} has a key already — to replace it, first run ${commandName()} keys remove ${name}`)
  if (listed.length >= KEY_LIMITS.keys)
    throw new Failure(`a cluster may have at most ${KEY_LIMITS.keys} keys — ${commandName()} keys remove makes room`)
  if (out !== '-' && existsSync(out)) throw new Failure(`${out} exists — delete it, or choose another file with --out`)
  const role = roleOf(config, options.worker)
  const pair = makePair()
  const key = withRights({ name, publicKey: pair.publicKey, ...role }, rights)
  const addresses = addressesFor(config, options)
  const text = formatKeyFile(name, { ...addresses, credentials: { ...pair, serverKey } })
  if (out === '-') process.stdout.write(text)
  else writeFileSync(out, text, { mode: 0o600, flag: 'wx' })
  storeClientKey(config.keysDir, key)
  if (config.access !== 'keys') say(NEEDS_ACCESS)
  if (out === '-') return
  if (isSeenByGit(out)) say(`git does not ignore ${out}, which is secret — add it to .gitignore`)
  if (json === true) return printJson({ ...describe(key), file: out })
  print(`wrote ${out} for ${addresses.broker.join(', ')}; keep it secret`)
  const command = role.serves === undefined ? 'channels' : `serve ${role.serves} -- cat`
  if (role.worker === null) print(`try it: KEY_FILE=${shellWord(out)} ${commandName()} ${command}`)
}

function roleOf({ brokerRoutes }: Config, service: string | undefined): Pick<ClientKey, 'worker' | 'serves'> {
  if (service === undefined || brokerRoutes.has(service)) return { worker: service ?? null }
  if (isServedName(service)) return { worker: null, serves: service }
  const why = `BROKER_ROUTES has no service ${quote(service)}, and a worker's own name must be ${SERVED_NAME_FORM}`
  throw misuse(why)
}

function addressesFor(config: Config, { worker, host }: AddOptions): Omit<KeyFile, 'credentials'> {
  const workerPort = worker === undefined ? undefined : config.brokerRoutes.get(worker)
  const fromOutside = (urls: string[], port?: number): string[] => {
    const hostOf = (url: string): string => host ?? (isLocal(url) ? config.advertiseHost : new URL(url).hostname)
    return [...new Set(urls.map((url) => `tcp://${hostOf(url)}:${port ?? new URL(url).port}`))]
  }
  return { broker: fromOutside(config.brokerUrls, workerPort), proxy: fromOutside(config.proxyOutUrls) }
}

const describe = ({ name, publicKey, worker, serves, rights }: ClientKey) => ({
  name,
  key: fingerprint(publicKey),
  worker: serves ?? worker,
  rights,
})

function readName(text: string): string {
  if (isKeyName(text)) return text
  throw new InvalidArgumentError('a name has 1 to 64 of a-z, A-Z, 0-9, _, . and -, and does not begin with . or -')
}

function readHost(text: string): string {
  if (/^[\w.-]+$/.test(text)) return text
  throw new InvalidArgumentError('a host is a name or an IPv4 address, without a port')
}
