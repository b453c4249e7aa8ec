/**
 * `compasso keys lost`: the owners that the list of keys lacks. Only the operator can know whether such a key had been
 * removed, so nothing of it goes on until the operator names it.
 */
import { type Command, Option } from 'commander'
import { commandName } from '../../../platform/base/installation.ts'
import type { Entry } from '../../../platform/keys/client-keys.ts'
import { retiredKeyOf } from '../../../platform/keys/retired.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { quote } from '../../../protocol/errors.ts'
import type { Forwarding } from '../../../protocol/forwarding.ts'
import { refuseLacking } from '../../../protocol/rights.ts'
import { EXIT, Failure, misuse } from '../../failure.ts'
import { print, printJson } from '../../terminal/output.ts'
import { describeSchedule, ownerOfSchedule, readOwned } from './owned.ts'
import { nextVersion, openList, type SharedList } from './shared-list.ts'

type Options = { adopt?: string; remove?: true; json?: true }
type LostKey = { id: string; owns: Forwarding[] }

const HELP = `
If the folder of keys was deleted on all hosts, the old keys' schedules wait, and so do copies of the messages for their
AMQP bindings. This command lists those keys by their ids. Adopt those that were in use, and remove the others.

Examples:
  ./compasso keys lost
  ./compasso keys lost 5e1f09c2d7ab3fa9 --adopt shop
  ./compasso keys lost 5e1f09c2d7ab3fa9 --remove
`

export function defineLost(command: Command): void {
  command
    .description('List, adopt or remove the lost keys that own schedules or AMQP bindings.')
    .argument('[ids...]', 'the lost keys to adopt or remove')
    .option('--adopt <name>', 'let what they own go on, with the name and the rights of this key')
    .addOption(new Option('--remove', 'treat them as removed keys').conflicts('adopt'))
    .option('--json', 'print JSON')
    .addHelpText('after', HELP)
    .action(lost)
}

async function lost(ids: string[], { adopt, remove, json }: Options): Promise<void> {
  const isChange = adopt !== undefined || remove === true
  if (isChange && ids.length === 0) throw misuse(`give the ids of lost keys — ${commandName()} keys lost lists them`)
  const shared = await openList()
  const all = await findLost(shared)
  const other = ids.find((id) => !all.some((key) => key.id === id))
  if (other !== undefined) throw new Failure(`${quote(other)} is no lost key — ${commandName()} keys lost lists them`)
  const chosen = all.filter(({ id }) => ids.length === 0 || ids.includes(id))
  if (isChange) await shared.change(chosen.map((key) => (remove ? removalOf(key) : adoptionOf(key, adopt!, shared))))
  else shared.warnOfSilent()
  const rows = chosen.map(({ id, owns }) => ({ id, owns: [...new Set(owns.map(({ what }) => what))].sort() }))
  if (json) return printJson({ keys: rows })
  if (rows.length === 0) return print('no schedule or AMQP binding belongs to a lost key')
  const state = remove ? 'is removed' : isChange ? `is now a retired key of ${adopt}` : 'is lost'
  for (const { id, owns } of rows) {
    print(`${id} ${state}, and has set up:`)
    for (const what of owns) print(escapeControls(`  ${what}`))
  }
  if (!isChange) print(`for each, run ${commandName()} keys lost ID with --adopt NAME or with --remove`)
}

async function findLost(shared: SharedList): Promise<LostKey[]> {
  if (shared.reached().length === 0)
    throw new Failure('no broker gives its list of keys — start the cluster, with ACCESS=keys', EXIT.unreachable)
  const [schedules, forwardings] = await readOwned(shared, (read) =>
    Promise.all([read.schedules(), read.forwardings()]),
  )
  const found = new Map<string, LostKey>()
  const note = (id: string | undefined, owned: Forwarding): void => {
    if (id === undefined || shared.owners.has(id)) return
    if (!found.has(id)) found.set(id, { id, owns: [] })
    found.get(id)!.owns.push(owned)
  }
  for (const one of schedules)
    note(ownerOfSchedule(one), {
      what: `${describeSchedule(one)}, as ${one.owner?.name}`,
      needs: { send: [one.channel] },
    })
  for (const one of forwardings) for (const id of one.owners ?? []) note(id, one)
  return [...found.values()].sort((a, b) => a.id.localeCompare(b.id))
}

const removalOf = ({ id }: LostKey): Entry => ({ name: id, publicKey: retiredKeyOf(id), removed: true })

/** A binding whose new owner lacks its rights would drop the copies that wait for it. @throws {Failure} */
function adoptionOf({ id, owns }: LostKey, name: string, shared: SharedList): Entry {
  const { rights } = shared.keysOf(name)[0]!
  for (const { what, needs } of owns) {
    const refusal = refuseLacking({ key: name, rights: rights ?? null }, needs)
    if (refusal !== null) throw new Failure(`nothing was adopted, because of ${what}: ${refusal.description}`)
  }
  return { name, publicKey: retiredKeyOf(id), worker: null, version: nextVersion(), ...(rights && { rights }) }
}
