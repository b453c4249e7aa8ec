/** A12 of server/accounts: an outsider has every right, except for the names that AMQP clients have declared. */
import type { Data } from '../protocol/envelope.ts'
import type { Refusal } from '../protocol/errors.ts'
import { PIECES_LOG } from '../protocol/large.ts'
import { LEVELS } from '../protocol/levels.ts'
import { isOfPlugin } from '../protocol/plugin.ts'
import { allows, isOutsider, noRight, type OutsiderRights, RIGHTS, type Rights } from '../protocol/rights.ts'
import type { Occasion, Prepared, Service } from '../protocol/service.ts'
import { CUTS_LOG } from '../protocol/storage.ts'
import { isDeclared } from './declared.ts'
import { PUBLICATIONS } from './publication.ts'
import { ROUTES_LOG } from './queues/listeners/logs.ts'
import { QUEUES_LOG } from './queues/logs.ts'
import type { QueueState } from './queues/types.ts'

/** It names nothing, because the needs of a request may have a name that its sender does not know. */
export const NEEDS_LOGIN = noRight(
  'with ACCESS=passwords, only AMQP users and programs on a host of the cluster may use what AMQP clients have declared',
)

/** These have no `needs`, and show nothing that is declared. Any other service without `needs` is refused. */
const OPEN_SERVICES: ReadonlySet<string> = new Set([
  ...['login', 'account', 'account.erase', 'users', 'online', 'message', 'private_history', 'service:forget'],
  ...['playlist.create', 'playlist.delete', 'playlist.add', 'playlist.remove', 'playlist.list', 'playlist.get'],
  ...['profile.set', 'profile.get', 'play', 'plays', 'top'],
  // Its pages pass `isLineShown`.
  'publications',
])

/** Any other event on its way only adds or ends a native job, as it could have done just before the declaration. */
const FENCED: readonly unknown[] = ['set', 'delete', 'take', 'purge', 'retry', 'drop', 'schedule', 'unschedule']

/** A state below that level cannot tell what is declared, so everything counts. */
export const isHidden = (state: QueueState | null, name: string): boolean =>
  state === null || state.level < LEVELS.declaredChannels || isDeclared(state, name)

export function outsiderRights(stateNow: () => QueueState | null): OutsiderRights {
  return { send: ['*'], work: ['*'], read: ['*'], manage: ['*'], except: (name) => isHidden(stateNow(), name) }
}

/** A plug-in has only its own state, and its queries pass `isLineShown`. */
export const isOpenToOutsiders = <State>(service: Service<State>): boolean =>
  isOfPlugin(service) || OPEN_SERVICES.has(service.name)

/** For a service with `needs`. @param request as its schema has read it */
export function checkOutsider<State>(
  service: Service<State>,
  request: Data,
  state: State,
  rights: Rights,
): Refusal | null {
  if ('log' in service && request.term != null) return NEEDS_LOGIN
  // Apart from a term, only direct messages need all rights.
  const needs = service.needs!(request, state, rights) ?? {}
  return RIGHTS.every((right) => needs[right]?.every((name) => allows(rights, right, name)) ?? true)
    ? null
    : NEEDS_LOGIN
}

/**
 * A request may wait for a newer state than that of its first check. This checks it against the state that it meets.
 */
export function checkingOutsiders<State>(service: Service<State>): Service<State> {
  if (service.needs === undefined || service.ack === 'stateless') return service
  const check = (request: Data, state: State, rights?: Rights | null): Refusal | null =>
    isOutsider(rights) ? checkOutsider(service, request, state, rights) : null
  if (service.ack === 'read')
    return {
      ...service,
      read(request, state, now, rights) {
        const refusal = check(request, state, rights)
        return refusal === null ? service.read(request, state, now, rights) : { refusal }
      },
    }
  const prepare = (request: Data, state: State, occasion: Occasion): Prepared => {
    const rights = occasion.caller?.rights
    const refusal = check(request, state, rights)
    if (refusal !== null) return { refusal }
    const prepared = service.prepare(request, state, occasion)
    if (isOutsider(rights) && 'body' in prepared && FENCED.includes(prepared.body.op)) prepared.body.outsider = true
    return prepared
  }
  return { ...service, prepare }
}

const CLOSED_LOGS: readonly string[] = [ROUTES_LOG, CUTS_LOG, 'skipped']
const NAMING_LOGS: readonly string[] = [PUBLICATIONS, QUEUES_LOG, PIECES_LOG, 'channels']

/** Whether an outsider may see a line that a query has found. */
export function isLineShown(rights: Rights, log: string, { channel, queue }: Data): boolean {
  if (!NAMING_LOGS.includes(log)) return !CLOSED_LOGS.includes(log)
  return [channel, queue].every((name) => typeof name !== 'string' || allows(rights, 'read', name))
}
