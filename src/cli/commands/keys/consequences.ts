/** Tells the operator what stops because a key has lost rights, and what goes on although it has. */

import { type ClientKey, type Entry, isRemoved } from '../../../platform/keys/client-keys.ts'
import type { Data } from '../../../protocol/envelope.ts'
import {
  alternateForwarding,
  type BindingEnds,
  bindingForwarding,
  type DeadLetterSettings,
  deadLetterForwarding,
  type Forwarding,
  isAllowed,
  isMadeUp,
  type Owned,
  type OwnerKeys,
  ownerOf,
  type SendNames,
  sendNameOf,
} from '../../../protocol/forwarding.ts'
import { allows, type Right } from '../../../protocol/rights.ts'
import { say } from '../../terminal/output.ts'
import type { SharedList } from './shared-list.ts'

const DEADLINE_MS = 3000

type Queue = { queue: string; channel: string }
type Schedule = { schedule: string; channel: string; owner?: { name: string; key?: string } }
/** The fields of amqp/listener/saved.ts that matter here. */
type Route = Owned &
  (
    | ({ kind: 'binding' } & BindingEnds)
    | { kind: 'exchange'; name: string; settings: { alternate: string | null } }
    | ({ kind: 'queue'; name: string; settings: DeadLetterSettings } & Queue)
    | { kind: 'deleted' | 'position' }
  )

const may = (entry: Entry, right: Right, name: string): boolean =>
  !isRemoved(entry) && (entry.rights === undefined || allows(entry.rights, right, name))

/** The change is made already, so a cluster that does not answer is no failure. */
export async function tellConsequences(shared: SharedList, changed: readonly Entry[]): Promise<void> {
  if (shared.config.access !== 'keys') return
  const cannotName = (why: string): void =>
    say(
      `any schedules and AMQP bindings for which ${changed[0]!.name} now lacks the rights stop; they cannot be listed (${why})`,
    )
  if (shared.reached().length === 0) return cannotName('no broker answers')
  const { connect } = await import('../../../client/client.ts')
  const client = connect({ broker: shared.reached(), key: shared.clusterKey.clientCredentials })
  const readAll = async <Row>(service: string): Promise<Row[]> => {
    const rows: Row[] = []
    let page: Data = {}
    do {
      page = await client.call(service, { after: page.next }, { builtIn: true, deadlineMs: DEADLINE_MS })
      rows.push(...(page[service] as Row[]))
    } while (page.next != null)
    return rows
  }
  const parts = await Promise.allSettled([
    readAll<Schedule>('schedules').then((rows) => aboutSchedules(rows, changed)),
    readAll<{ value: Route }>('routes').then((rows) =>
      aboutRoutes(
        rows.map(({ value }) => value),
        shared.keys,
        changed,
      ),
    ),
    readAll<Queue>('queues').then((rows) => aboutQueues(rows, shared.keys, changed)),
  ])
  await client.close(0)
  for (const part of parts) if (part.status === 'fulfilled') for (const line of part.value) say(line)
  const failed = parts.find((part) => part.status === 'rejected')
  if (failed !== undefined) cannotName((failed.reason as Error).message)
}

function aboutSchedules(schedules: readonly Schedule[], changed: readonly Entry[]): string[] {
  const stops = ({ owner, channel }: Schedule, entry: Entry): boolean =>
    (owner?.key === undefined ? owner?.name === entry.name : owner.key === entry.publicKey.toString('hex')) &&
    !may(entry, 'send', channel)
  const unowned = schedules.filter(({ owner, channel }) => owner === undefined && !may(changed[0]!, 'send', channel))
  const lines = schedules
    .filter((one) => changed.some((entry) => stops(one, entry)))
    .map(
      ({ schedule, channel }) =>
        `stopped until it has a key with the rights: the schedule ${JSON.stringify(schedule)} of channel ${JSON.stringify(channel)}`,
    )
  return [...lines, ...aboutUnowned(unowned.length, 'schedules')]
}

/** The key may have set these up under an older release. */
const aboutUnowned = (count: number, what: string): string[] =>
  count === 0 ? [] : [`kept, because no key is recorded for them: ${count} of the ${what}`]

function forwardingOf(route: Route, sendNames: SendNames): Forwarding | null {
  if (route.kind === 'binding') return bindingForwarding(route, sendNames)
  if (route.kind === 'queue') return deadLetterForwarding(route.name, route.settings, sendNames)
  if (route.kind !== 'exchange' || route.settings.alternate === null) return null
  return alternateForwarding(route.name, route.settings.alternate)
}

function keysAfter(before: readonly ClientKey[], changed: readonly Entry[]): OwnerKeys {
  const keys = new Map(before.map((key) => [ownerOf(key.publicKey), key]))
  for (const entry of changed) {
    if (isRemoved(entry)) keys.delete(ownerOf(entry.publicKey))
    else keys.set(ownerOf(entry.publicKey), entry)
  }
  return keys
}

function aboutRoutes(routes: readonly Route[], before: readonly ClientKey[], changed: readonly Entry[]): string[] {
  const queues = new Map(routes.flatMap((route) => (route.kind === 'queue' ? [[route.name, route]] : [])))
  const sendNames: SendNames = (name) =>
    isMadeUp(name) && !queues.has(name) ? [] : [sendNameOf(name, queues.get(name))]
  const [keys, own] = [keysAfter(before, changed), changed.map(({ publicKey }) => ownerOf(publicKey))]
  const lines = new Set<string>()
  let unowned = 0
  for (const route of routes) {
    const forwarding = forwardingOf(route, sendNames)
    if (forwarding === null || isAllowed({ owners: own }, forwarding.needs, keys)) continue
    if (route.owners === undefined) unowned++
    else if (route.owners.some((owner) => own.includes(owner)))
      lines.add(
        isAllowed(route, forwarding.needs, keys)
          ? `kept for another key that has declared the same: ${forwarding.what}`
          : `stopped until a key with the rights declares the same: ${forwarding.what}`,
      )
  }
  return [...lines, ...aboutUnowned(unowned, 'AMQP routes')].sort()
}

/** A queue belongs to no key, and `--work` gives all its jobs. */
function aboutQueues(queues: readonly Queue[], before: readonly ClientKey[], changed: readonly Entry[]): string[] {
  const reaches = (entry: Entry, channel: string): boolean =>
    may(entry, 'read', channel) || may(entry, 'manage', channel)
  return changed.flatMap((entry) => {
    const old = before.find(({ publicKey }) => publicKey.equals(entry.publicKey))!
    return queues
      .filter(({ queue, channel }) => queue !== channel && may(entry, 'work', queue))
      .filter(({ channel }) => reaches(old, channel) && !reaches(entry, channel))
      .map(
        ({ queue, channel }) =>
          `${entry.name} still gets the messages of ${JSON.stringify(channel)}, through --work for the queue ${JSON.stringify(queue)}`,
      )
  })
}
