/** Tells the operator what stops because a key has lost rights, and what goes on although it has. */

import { type ClientKey, type Entry, isRemoved } from '../../../platform/keys/client-keys.ts'
import { type Forwarding, isAllowed, type Owned, type OwnerKeys, ownerOf } from '../../../protocol/forwarding.ts'
import { allows, type Right } from '../../../protocol/rights.ts'
import { say } from '../../terminal/output.ts'
import { describeSchedule, ownerOfSchedule, type Queue, readOwned, type Schedule } from './owned.ts'
import type { SharedList } from './shared-list.ts'

const may = (entry: Entry, right: Right, name: string): boolean =>
  !isRemoved(entry) && (entry.rights === undefined || allows(entry.rights, right, name))

/** The change is made already, so a cluster that does not answer is no failure. */
export async function tellConsequences(shared: SharedList, changed: readonly Entry[]): Promise<void> {
  if (!shared.areInUse) return
  const cannotName = (why: string): void =>
    say(
      `any schedules and AMQP bindings for which ${changed[0]!.name} now lacks the rights stop; they cannot be listed (${why})`,
    )
  if (shared.reached().length === 0) return cannotName('no broker answers')
  const parts = await readOwned(shared, (read) =>
    Promise.allSettled([
      read.schedules().then((rows) => aboutSchedules(rows, changed)),
      read.forwardings().then((rows) => aboutRoutes(rows, shared.keys, changed)),
      read.queues().then((rows) => aboutQueues(rows, shared.keys, changed)),
    ]),
  )
  for (const part of parts) if (part.status === 'fulfilled') for (const line of part.value) say(line)
  const failed = parts.find((part) => part.status === 'rejected')
  if (failed !== undefined) cannotName((failed.reason as Error).message)
}

function aboutSchedules(schedules: readonly Schedule[], changed: readonly Entry[]): string[] {
  const stops = (one: Schedule, entry: Entry): boolean =>
    (one.owner?.key === undefined
      ? one.owner?.name === entry.name
      : ownerOfSchedule(one) === ownerOf(entry.publicKey)) && !may(entry, 'send', one.channel)
  const unowned = schedules.filter(({ owner, channel }) => owner === undefined && !may(changed[0]!, 'send', channel))
  const lines = schedules
    .filter((one) => changed.some((entry) => stops(one, entry)))
    .map((one) => `stopped until it has a key with the rights: ${describeSchedule(one)}`)
  return [...lines, ...aboutUnowned(unowned.length, 'schedules')]
}

/** Stored schedules and routes may lack their owners, so the key may have set these up. */
const aboutUnowned = (count: number, what: string): string[] =>
  count === 0 ? [] : [`kept, because no key is recorded for them: ${count} of the ${what}`]

function keysAfter(before: readonly ClientKey[], changed: readonly Entry[]): OwnerKeys {
  const keys = new Map(before.map((key) => [ownerOf(key.publicKey), key]))
  for (const entry of changed) {
    if (isRemoved(entry)) keys.delete(ownerOf(entry.publicKey))
    else keys.set(ownerOf(entry.publicKey), entry)
  }
  return keys
}

function aboutRoutes(
  routes: readonly (Forwarding & Owned)[],
  before: readonly ClientKey[],
  changed: readonly Entry[],
): string[] {
  const [keys, own] = [keysAfter(before, changed), changed.map(({ publicKey }) => ownerOf(publicKey))]
  const lines = new Set<string>()
  let unowned = 0
  for (const route of routes) {
    if (isAllowed({ owners: own }, route.needs, keys)) continue
    if (route.owners === undefined) unowned++
    else if (route.owners.some((owner) => own.includes(owner)))
      lines.add(
        isAllowed(route, route.needs, keys)
          ? `kept for another key that has declared the same: ${route.what}`
          : `stopped until a key with the rights declares the same: ${route.what}`,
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
