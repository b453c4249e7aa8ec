/** Decides whether a key may make a request. Each service declares its `needs`. */

import type { Data } from '../protocol/envelope.ts'
import { type Refusal, refuse } from '../protocol/errors.ts'
import { LEVELS } from '../protocol/levels.ts'
import { isOfPlugin } from '../protocol/plugin.ts'
import { type Caller, isOutsider, type Needs, noRight, RIGHTS, type Rights, refuseLacking } from '../protocol/rights.ts'
import { type Application, checkRequest, firstLine } from '../protocol/service.ts'
import type { State } from './index.ts'
import { untilLevel } from './levels.ts'
import { isPlain, spellingOf } from './look-alikes.ts'
import { checkOutsider, isOpenToOutsiders, NEEDS_LOGIN } from './outsiders.ts'
import { findServed } from './served/state.ts'

export type Asked = { service: string; data: Data; checked?: Data | undefined }

/**
 * The needs come from the request as its schema has read it, so every name of a field counts.
 * @param asked its `data` gets the fields that it implies. Otherwise it gets `checked`, which spares a second reading.
 * @returns null if the request may go on
 */
export function checkRights(app: Application, caller: Caller, asked: Asked, state: State): Refusal | null {
  const { service: name, data } = asked
  if (caller.rights === null) return null
  if (isOutsider(caller.rights)) return checkWithoutLogin(app, caller.rights, asked, state)
  const service = app.services.get(name)
  // A broker that has workers for this name checks the same. Any other name is refused as unknown.
  if (service === undefined)
    return findServed(state, name) === undefined ? null : refuseLacking(caller, { send: [name] })
  const notForLimited = (): Refusal =>
    noRight(`key ${caller.key} is limited, and this request to ${name} needs all rights`)
  if (service.needs === undefined) return notForLimited()
  const checked = checkRequest(service.schema, data)
  if ('refusal' in checked) return checked.refusal
  try {
    const needs = service.needs(checked.request, state, caller.rights)
    if ('log' in service && service.implied !== undefined)
      Object.assign(data, service.implied(checked.request, state, caller.rights))
    else if (!isOfPlugin(service)) asked.checked = checked.request
    return needs === null ? notForLimited() : refuseLacking(caller, withLaterSpellings(needs, state))
  } catch (error) {
    return refuse('internal', `service ${name} failed: ${firstLine(error)}`)
  }
}

/** It implies no fields, because the request is checked again when it meets the state. */
function checkWithoutLogin(app: Application, rights: Rights, asked: Asked, state: State): Refusal | null {
  const early = untilLevel(state, LEVELS.declaredChannels, 'a request without a login under ACCESS=passwords')
  if (early !== null) return early.refusal
  const service = app.services.get(asked.service)
  if (service === undefined || isOpenToOutsiders(service)) return null
  if (service.needs === undefined) return NEEDS_LOGIN
  const checked = checkRequest(service.schema, asked.data)
  if ('refusal' in checked) return checked.refusal
  asked.checked = checked.request
  return checkOutsider(service, checked.request, state, rights)
}

/** The state may be behind. A name that it lacks may still come to stand for a channel without its invisible parts. */
function withLaterSpellings(needs: Needs, { channels }: State): Needs {
  const spellings = (name: string): string[] =>
    isPlain(name) || channels.has(name) ? [name] : [name, spellingOf(name)]
  if (RIGHTS.every((right) => needs[right]?.every(isPlain) ?? true)) return needs
  return Object.fromEntries(RIGHTS.map((right) => [right, needs[right]?.flatMap(spellings) ?? []]))
}
