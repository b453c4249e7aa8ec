/** What a server checks for RPC workers, before its engine gets a request. */
import type { z } from 'zod'
import type { Request } from '../../protocol/envelope.ts'
import { noWorkerFor, quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import { readPermit, SERVE } from '../../protocol/served.ts'
import { type Application, unknownService } from '../../protocol/service.ts'
import { SHARED_NAMES } from '../../protocol/shared-names.ts'
import { OF_ANY_REQUEST } from '../../services/queues/strict.ts'
import { serve } from '../../services/served/serve.ts'
import { findServed, type ServedState } from '../../services/served/state.ts'

const NO_PERMIT = refuse('bad_request', 'serve must be sent alone, not in a batch, and to a broker of this version')

const hasOwnServe = ({ services }: Application): boolean => services.has(SERVE) && !isOfPlugin(services.get(SERVE))

const isShared = ({ services }: Application, name: string): boolean =>
  SHARED_NAMES.has(name) && services.has(name) && !isOfPlugin(services.get(name))

/**
 * Refuses `serve` unless the broker has allowed it, and the name is not one of the servers' own. The service cannot
 * check this: a request with the id of an earlier write is answered without it.
 * @param route the frames with which the message came
 */
export function checkServe(app: Application, requests: readonly Request[], route: readonly Buffer[]): void {
  for (const request of requests) {
    if (request.service !== SERVE || request.wrong !== null || !hasOwnServe(app)) continue
    const permit = readPermit(route) ?? NO_PERMIT
    if ('code' in permit) request.wrong = permit
    else if (app.services.has(permit.name) && !isShared(app, permit.name))
      request.wrong = refuse('reserved_name', `${quote(permit.name)} is a service of the servers; choose another name`)
  }
}

/** At most this many recorded names are mentioned when a service is unknown. */
const MENTIONED = 50

/** The refusal of a service that the servers do not have. The broker has no worker for it, or it would not be here. */
export function refuseForeign(app: Application, name: string, state: ServedState): Refusal {
  if (findServed(state, name) !== undefined) return noWorkerFor(name)
  const recorded = state.served.slice(0, MENTIONED).map((entry) => [entry.name, serve] as const)
  return unknownService({ ...app, services: new Map([...app.services, ...recorded]) }, name)
}

/**
 * Whether a request is meant for an absent worker that shares its name with a built-in service. A recorded name
 * outlives its workers, so a request that fits the built-in service is left to that.
 */
export function isForAbsentWorker(
  app: Application,
  { service, data, isBuiltIn }: Request,
  state: ServedState | null,
): boolean {
  if (isBuiltIn || !isShared(app, service) || state === null || findServed(state, service) === undefined) return false
  return hasOtherFields(app.services.get(service)!.schema, data)
}

function hasOtherFields(schema: unknown, data: Request['data']): boolean {
  const known = [...Object.keys((schema as z.ZodObject).shape), ...OF_ANY_REQUEST]
  return Object.keys(data).some((field) => data[field] != null && !known.includes(field))
}
