/**
 * Decides what an anonymous client may do. With ACCESS=passwords, that is a client from beyond loopback without a
 * login. It has every right, except for *declared* names, which are the channels and queues that store the messages of
 * AMQP queues (invariant A12 in server/accounts/README.md). A service's function `needs` says which rights a request
 * requires for which names.
 *
 * A name may become declared while a request is on its way. So a request is checked when it arrives (rights.ts), again
 * when it runs, and for some events once more when they are applied.
 */

import type { Data } from '../protocol/envelope.ts'
import type { Refusal } from '../protocol/errors.ts'
import { PIECES_LOG } from '../protocol/large.ts'
import { isOfPlugin } from '../protocol/plugin.ts'
import { type AnonymousRights, allows, isAnonymous, noRight, RIGHTS, type Rights } from '../protocol/rights.ts'
import type { Occasion, Prepared, Service } from '../protocol/service.ts'
import { CUTS_LOG } from '../protocol/storage.ts'
import { declaresChannels } from '../upgrade/stored-rules.ts'
import { isDeclared } from './declared.ts'
import { PUBLICATIONS } from './publication.ts'
import { ROUTES_LOG } from './queues/listeners/logs.ts'
import { QUEUES_LOG } from './queues/logs.ts'
import type { QueueState } from './queues/types.ts'

/** The refusal names no channel, because the sender may not know the name of the channel that is concerned. */
export const NEEDS_LOGIN = noRight(
  'with ACCESS=passwords, only AMQP users and programs on a host of the cluster may use what AMQP clients have declared',
)

/**
 * These services reveal nothing that is declared, and so are open, although they have no `needs`. Any other service
 * without `needs` is refused.
 */
const OPEN_SERVICES: ReadonlySet<string> = new Set([
  ...['login', 'account', 'account.erase', 'users', 'online', 'message', 'private_history', 'service:forget'],
  ...['playlist.create', 'playlist.delete', 'playlist.add', 'playlist.remove', 'playlist.list', 'playlist.get'],
  ...['profile.set', 'profile.get', 'play', 'plays', 'top'],
  // Its pages are filtered by `isLineShown`.
  'publications',
])

/**
 * An anonymous client's event with one of these queue operations gets the mark `outsider`, which makes `apply` check
 * its names again. Other events only add or end a job. They need no third check, because the client could have done the
 * same just before the name became declared.
 */
const RECHECKED_OPERATIONS: readonly unknown[] = [
  'set',
  'delete',
  'take',
  'purge',
  'retry',
  'drop',
  'schedule',
  'unschedule',
]

/** Whether a name is hidden from anonymous clients. Every name is, unless the state knows what is declared. */
export const isHidden = (state: QueueState | null, name: string): boolean =>
  state === null || !declaresChannels(state.level) || isDeclared(state, name)

export function anonymousRights(currentState: () => QueueState | null): AnonymousRights {
  return { send: ['*'], work: ['*'], read: ['*'], manage: ['*'], except: (name) => isHidden(currentState(), name) }
}

/**
 * A plug-in's services are open, because they see only their own state, and their pages are filtered by `isLineShown`.
 */
export const isOpenToAnonymous = <State>(service: Service<State>): boolean =>
  isOfPlugin(service) || OPEN_SERVICES.has(service.name)

/**
 * Returns the refusal of an anonymous client's request to a service with `needs`, or null.
 * @param request as its schema has read it
 */
export function checkAnonymous<State>(
  service: Service<State>,
  request: Data,
  state: State,
  rights: Rights,
): Refusal | null {
  // A `term` says that a write comes from the active AMQP listener, which an anonymous client must not pose as.
  if ('log' in service && request.term != null) return NEEDS_LOGIN
  // `needs` returns null to refuse every limited access key. Without a term, it does so only for reading direct
  // messages, which anonymous clients may do. So null counts as no needs here.
  const needs = service.needs!(request, state, rights) ?? {}
  return RIGHTS.every((right) => needs[right]?.every((name) => allows(rights, right, name)) ?? true)
    ? null
    : NEEDS_LOGIN
}

/**
 * Wraps a service so that an anonymous client's request is checked against the state in which it runs. That state may
 * be newer than it was when the request arrived.
 */
export function withAnonymousCheck<State>(service: Service<State>): Service<State> {
  if (service.needs === undefined || service.ack === 'stateless') return service
  const check = (request: Data, state: State, rights?: Rights | null): Refusal | null =>
    isAnonymous(rights) ? checkAnonymous(service, request, state, rights) : null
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
    if (isAnonymous(rights) && 'body' in prepared && RECHECKED_OPERATIONS.includes(prepared.body.op))
      prepared.body.outsider = true
    return prepared
  }
  return { ...service, prepare }
}

/** These logs may name declared channels anywhere, so they are hidden entirely. The next ones are filtered by line. */
const HIDDEN_LOGS: readonly string[] = [ROUTES_LOG, CUTS_LOG, 'skipped']
const FILTERED_LOGS: readonly string[] = [PUBLICATIONS, QUEUES_LOG, PIECES_LOG, 'channels']

/** Whether an anonymous client may see a line that a query has found in a log. */
export function isLineShown(rights: Rights, log: string, { channel, queue }: Data): boolean {
  if (!FILTERED_LOGS.includes(log)) return !HIDDEN_LOGS.includes(log)
  return [channel, queue].every((name) => typeof name !== 'string' || allows(rights, 'read', name))
}
