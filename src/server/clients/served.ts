/** What a server checks for RPC workers, before its engine gets a request. */
import type { Request } from '../../protocol/envelope.ts'
import { noWorkerFor, quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import { readPermit, SERVE } from '../../protocol/served.ts'
import { type Application, unknownService } from '../../protocol/service.ts'
import { serve } from '../../services/served/serve.ts'
import { findServed, type ServedState } from '../../services/served/state.ts'

const NO_PERMIT = refuse('bad_request', 'serve must be sent alone, not in a batch, and to a broker of this version')

const hasOwnServe = ({ services }: Application): boolean => services.has(SERVE) && !isOfPlugin(services.get(SERVE))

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
    else if (app.services.has(permit.name))
      request.wrong = refuse('reserved_name', `${quote(permit.name)} is a service of the servers; choose another name`)
  }
}

/** So many recorded names are mentioned when a service is unknown. */
const MENTIONED = 50

/** The refusal of a service that the servers do not have. The broker has no worker for it, or it would not be here. */
export function refuseForeign(app: Application, name: string, state: ServedState): Refusal {
  if (findServed(state, name) !== undefined) return noWorkerFor(name)
  const recorded = state.served.slice(0, MENTIONED).map((entry) => [entry.name, serve] as const)
  return unknownService({ ...app, services: new Map([...app.services, ...recorded]) }, name)
}
