/** `compasso keys`: manages the keys of clients and workers. */

import { type Command, InvalidArgumentError } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import { type ClientKey, isKeyName, type RemovedKey } from '../../../platform/keys/client-keys.ts'
import { fingerprint } from '../../../platform/keys/pair.ts'
import { isRetired } from '../../../platform/keys/retired.ts'
import { showRights } from '../../../platform/keys/show-rights.ts'
import { misuse } from '../../failure.ts'
import { print, printJson, say, tableOf } from '../../terminal/output.ts'
import { defineAdd } from './add.ts'
import { tellConsequences } from './consequences.ts'
import { defineLost } from './lost.ts'
import { defineRetire } from './retire.ts'
import { PATTERNS_HELP, type RightsOptions, rightsOf, tellRights, withRights, withRightsOptions } from './rights.ts'
import { describeKey, NEEDS_ACCESS, nextChange, openList } from './shared-list.ts'

type Options = { json?: true }
type SetOptions = Options & RightsOptions & { all?: true }

const HELP = `
With ACCESS=keys, clients, subscribers and workers need a key. Run these commands on any of the cluster's hosts, with
its DATA_DIR. Changes reach all hosts within seconds. See docs/operate/keys.md.

Examples:
  ./compasso keys add ana
  KEY_FILE=ana.key ./compasso channels
  ./compasso keys list
  ./compasso keys remove ana
`

const SET_HELP = `
The new rights replace all old ones. The key's file stays the same. Its schedules and AMQP bindings stop if it
lacks the rights for them, and the command names those.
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
  const forOneKey = (name: string): Command => keys.command(name).argument('<name>', 'whose key it is', readName)
  defineAdd(forOneKey('add'))
  withRightsOptions(forOneKey('set'))
    .description('Change the rights of a key, also for its open connections.')
    .option('--all', 'give it all rights')
    .option('--json', 'print JSON')
    .addHelpText('after', SET_HELP)
    .action(set)
  keys
    .command('list')
    .description('List the keys that may connect.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExamples:\n  ./compasso keys list\n')
    .action(list)
  forOneKey('remove')
    .description('Remove a key, end its connections, and stop its schedules and AMQP bindings.')
    .option('--json', 'print JSON')
    .addHelpText('after', '\nExamples:\n  ./compasso keys remove ana\n')
    .action(remove)
  defineRetire(keys.command('retire'))
  defineLost(keys.command('lost'))
}

async function set(name: string, options: SetOptions): Promise<void> {
  const rights = rightsOf(options)
  if ((rights === undefined) !== (options.all === true))
    throw misuse('give either --all, or the rights with --send, --work, --read and --manage')
  const shared = await openList()
  const { config, keysOf, change } = shared
  const changed = keysOf(name).map(({ rights: _, ...key }) => withRights(nextChange(key, config), rights))
  warnOfTwins(keysOf(name))
  await change(changed)
  if (!shared.areInUse) say(NEEDS_ACCESS)
  if (options.json) printJson(describeKey(changed[0]!))
  else print(tellRights(changed[0]!))
  if (rights !== undefined) await tellConsequences(shared, changed)
}

async function list({ json }: Options): Promise<void> {
  const { keys, warnOfSilent } = await openList()
  warnOfSilent()
  warnOfTwins(keys)
  if (json) printJson({ keys: keys.map(describeKey) })
  else if (keys.length === 0) print(`there are no keys; ${commandName()} keys add NAME makes one`)
  else print(tableOf(['name', 'key', 'for'], keys.map(rowOf)).join('\n'))
}

function warnOfTwins(keys: readonly ClientKey[]): void {
  for (const name of new Set(keys.map((key) => key.name))) {
    const twins = keys
      .filter((key) => key.name === name && !isRetired(key))
      .map(({ publicKey }) => fingerprint(publicKey))
    if (twins.length < 2) continue
    const has = `${name} has ${twins.length} keys (${twins.sort().join(', ')})`
    say(`${has}, which were added on different hosts; keys set and keys remove apply to all of them`)
  }
}

function rowOf(key: ClientKey): string[] {
  const { name, publicKey, worker, serves, http, rights } = key
  if (isRetired(key)) return [name, fingerprint(publicKey), `nobody (retired), ${showRights(rights)}`]
  const service = serves ?? worker
  const role = service !== null ? `workers of ${service}` : http ? 'an HTTP client' : 'a client'
  return [name, fingerprint(publicKey), worker !== null ? role : `${role}, ${showRights(rights)}`]
}

async function remove(name: string, { json }: Options): Promise<void> {
  const shared = await openList()
  const found = shared.keysOf(name)
  const removals = found.map(({ publicKey }): RemovedKey => ({ name, publicKey, removed: true }))
  warnOfTwins(found)
  await shared.change(removals)
  if (json) printJson(describeKey(found[0]!))
  else print(`the key of ${name} has been removed`)
  await tellConsequences(shared, removals)
}

function readName(text: string): string {
  if (isKeyName(text)) return text
  throw new InvalidArgumentError('a name has 1 to 64 of a-z, A-Z, 0-9, _, . and -, and does not begin with . or -')
}
