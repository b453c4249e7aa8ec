/**
 * Decides whether a caller may make a request, before the server passes it on. A caller has all rights, or is a
 * key or a user with limited rights. A service's function `needs` says which
 * rights (send, work, read, manage) a request requires for which names. This file compares those with the caller's
 * rights, and refuses a limited key if the service has no such function.
 */

import type { Data } from '../protocol/envelope.ts'
import { type Refusal, refuse } from '../protocol/errors.ts'
import { isOfPlugin } from '../protocol/plugin.ts'
import { type Caller, isOfUser, type Needs, noRight, RIGHTS, refuseLacking, userOfCaller } from '../protocol/rights.ts'
import { type Application, checkRequest, firstLine } from '../protocol/service.ts'
import type { State } from './index.ts'
import { isPlain, spellingOf } from './look-alikes.ts'
import { findServed } from './served/state.ts'

/** As in RabbitMQ, a user who may read a queue may also remove its messages. */
const READERS_MAY: readonly string[] = ['queue.purge', 'queue.retry', 'queue.drop']

/** A request as it was sent (`data`), and as its schema has read it (`checked`). */
export type Asked = { service: string; data: Data; checked?: Data | undefined; asSent?: Data | undefined }

/**
 * The needs are taken from the request as its schema has read it, so a field counts under each of its alternative
 * names.
 * @param asked is changed. If the service takes a name from the state, `data` gets that name as a field, so that the
 *   request cannot act on another name later. Otherwise `checked` is set, which spares a second reading.
 * @returns null if the request may go on
 */
export function checkRights(app: Application, caller: Caller, asked: Asked, state: State): Refusal | null {
  const { service: name, data } = asked
  // Null stands for all rights.
  if (caller.rights === null) return null
  const service = app.services.get(name)
  // The name may be that of an RPC service which a user's worker offers. Calling it needs the right `send`, as at the
  // broker. Any other name is refused later, as unknown.
  if (service === undefined)
    return findServed(state, name) === undefined ? null : refuseLacking(caller, { send: [name] })
  const notForLimited = (): Refusal => {
    const user = userOfCaller(caller.key)
    if (user === null) return noRight(`key ${caller.key} is limited, and this request to ${name} needs all rights`)
    return noRight(`the permissions of user ${JSON.stringify(user)} do not cover this request to ${name}`)
  }
  // A `term` says that a request comes from the active AMQP listener.
  if (isOfUser(caller.rights) && data.term != null) return notForLimited()
  if (service.needs === undefined) return notForLimited()
  const checked = checkRequest(service.schema, data)
  if ('refusal' in checked) return checked.refusal
  const posing = 'actor' in service ? refusePosing(caller, service.actor ?? [], data) : null
  if (posing !== null) return posing
  try {
    const asKey = service.needs(checked.request, state, caller.rights)
    const needs = isOfUser(caller.rights) && READERS_MAY.includes(name) ? asKey && { read: asKey.manage! } : asKey
    // `implied` returns the names that `needs` took from the state, such as the channel of an existing queue.
    if ('log' in service && service.implied !== undefined) {
      Object.assign(data, service.implied(checked.request, state, caller.rights))
      asked.asSent = checked.request
    } else if (!isOfPlugin(service)) asked.checked = checked.request
    return needs === null ? notForLimited() : refuseLacking(caller, withLaterSpellings(needs, state))
  } catch (error) {
    return refuse('internal', `service ${name} failed: ${firstLine(error)}`)
  }
}

/** Readers take a message's user for its author. @param actors the fields that name the acting user */
function refusePosing({ key, rights }: Caller, actors: readonly string[], data: Data): Refusal | null {
  if (!isOfUser(rights)) return null
  const other = actors.map((field) => data[field]).find((name) => typeof name === 'string' && !rights.mayActAs(name))
  if (other === undefined) return null
  const [own, named] = [userOfCaller(key), other].map((name) => JSON.stringify(name))
  return noRight(`user ${own} cannot write as another defined user, such as ${named}; give its own name, or none`)
}

/**
 * Adds the canonical Unicode spelling of each unknown name to the needs. This server's state may be behind, so by the
 * time the request runs, such a name may stand for a channel that has that spelling.
 */
function withLaterSpellings(needs: Needs, { channels }: State): Needs {
  const spellings = (name: string): string[] =>
    isPlain(name) || channels.has(name) ? [name] : [name, spellingOf(name)]
  if (RIGHTS.every((right) => needs[right]?.every(isPlain) ?? true)) return needs
  return Object.fromEntries(RIGHTS.map((right) => [right, needs[right]?.flatMap(spellings) ?? []]))
}
