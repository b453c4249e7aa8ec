/** Checks requests before the engine gets them. A request that is allowed passes at once. */

import type { ClientRequest } from '../../core/types.ts'
import { createTokens } from '../../platform/keys/tokens.ts'
import { auditRefusal } from '../../platform/logger/audit.ts'
import { type Data, isAboutPassword } from '../../protocol/envelope.ts'
import { noWorkerFor, type Refusal, refuse } from '../../protocol/errors.ts'
import { isInternal } from '../../protocol/names.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import { type Application, unknownService } from '../../protocol/service.ts'
import type { State } from '../../services/index.ts'
import { type Asked, checkRights } from '../../services/rights.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'
import { isForAbsentWorker, refuseForeign } from '../clients/served.ts'
import type { ServerContext } from '../context.ts'
import type { Engine } from '../engine.ts'
import { catchUp, Refused, UNCERTAIN } from '../own-request.ts'
import type { RequestCheck } from '../request-check.ts'
import { checkActingUser } from './acting-user.ts'
import { createHashing, type Hashing } from './hashing.ts'
import { createLogin } from './login.ts'
import type { Logins } from './users/logins.ts'

const NO_STATE = refuse('unavailable', 'this server is still loading its files; try again')

/** @returns the function that checks requests, and passes those that are allowed to the engine */
export function createAuthoriser(
  context: ServerContext,
  app: Application,
  engine: Engine,
  checks: readonly RequestCheck[],
  isDefined: Logins['isDefined'],
  hashing: Hashing = createHashing(),
): Engine['onRequests'] {
  const { clusterKey, audit } = context
  const tokens = createTokens(clusterKey)
  const logIn = createLogin(engine, context, hashing, isDefined)

  const hasPassword = ({ service, data }: ClientRequest): boolean =>
    isAboutPassword(data) && app.services.get(service)?.name === 'login'

  // A plug-in may have taken the name of such a service.
  const isOwn = ({ service }: RequestCheck): boolean =>
    app.services.has(service) && !isOfPlugin(app.services.get(service))
  const supplied = new Map(checks.filter(isOwn).map((one) => [one.service, one]))
  const preparationOf = (request: ClientRequest): (() => Promise<void>) | null =>
    supplied.get(request.service)?.preparationOf?.(request) ?? null

  /** The state need not be up to date. It only says how names are spelt, and which channel a queue reads. */
  const lackOfRights = ({ batch: { caller } }: ReplyTo, asked: Asked): Refusal | null => {
    if (caller?.rights == null) return null
    const state = engine.state()
    return state === null ? NO_STATE : checkRights(app, caller, asked, state)
  }

  const namesActor = ({ service: name, data }: ClientRequest): boolean => {
    const service = app.services.get(name)!
    return service.ack !== 'stateless' && service.actor?.some((field) => data[field] != null) === true
  }

  /** @returns whether the request was refused, because its key lacks a right */
  const refuseForRights = (request: ClientRequest): boolean => {
    const replyTo = request.replyTo as ReplyTo
    const refusal = lackOfRights(replyTo, request)
    // The check of the acting user may spell it otherwise (A8).
    if (request.checked !== undefined && namesActor(request)) request.checked = undefined
    if (refusal === null) return false
    if (refusal.reason === 'no_right') auditRefusal(audit, replyTo.batch.caller!.key, request.service, refusal)
    answer(replyTo, { refusal })
    return true
  }

  const refuseForWorker = (request: ClientRequest): boolean => {
    const replyTo = request.replyTo as ReplyTo
    if (!isForAbsentWorker(app, replyTo.batch.requests[replyTo.index]!, engine.state())) return false
    answer(replyTo, { refusal: noWorkerFor(request.service) })
    return true
  }

  /** It may change `data` (A8, A9). @param state null if it may be outdated */
  const check = (name: string, data: Data, state: State | null): Refusal | null => {
    if (isInternal(name)) return unknownService(app, name)
    const service = app.services.get(name)
    // A worker may have recorded the name just now, so this refusal too is decided again.
    if (service === undefined) return state === null ? UNCERTAIN : refuseForeign(app, name, state)
    if (supplied.has(name)) return supplied.get(name)!.refusalOf(data, state)
    return service.ack === 'stateless' ? null : checkActingUser(tokens, service, data, state)
  }

  /** Decides again when the state is up to date, because a refusal is final (A5). */
  const decideLater = async (request: ClientRequest, caughtUp: Promise<unknown>): Promise<void> => {
    const replyTo = request.replyTo as ReplyTo
    // The engine cannot give back a message of which it has only a part.
    replyTo.batch.handBack = null
    let refusal: Refusal | null
    try {
      await caughtUp
      if (hasPassword(request)) return answer(replyTo, { data: await logIn(request) })
      refusal = check(request.service, request.data, engine.state())
      if (refusal === null) await preparationOf(request)?.()
    } catch (error) {
      if (!(error instanceof Refused)) throw error
      // Without RPC workers, the state has no say in which services there are.
      const isUnknown = !app.services.has(request.service) && engine.state()?.served.length === 0
      refusal = isUnknown ? unknownService(app, request.service) : error.refusal
    }
    if (refusal === null) return engine.onRequests([request])
    // This is how a program finds out that it has to ask for a password.
    const isInquiry =
      ['login', 'account'].includes(request.service) && !hasPassword(request) && request.data.token == null
    if (refusal.code === 'unauthorised' && !isInquiry)
      audit(
        hasPassword(request) ? 'login_failed' : 'token_refused',
        `refused ${request.service}: ${refusal.description}`,
      )
    answer(replyTo, { refusal })
  }

  return (requests) => {
    const state = engine.isCurrent() ? engine.state() : null
    const passed: ClientRequest[] = []
    let caughtUp: Promise<unknown> | undefined
    for (let index = 0; index < requests.length; index++) {
      const request = requests[index]!
      if (refuseForWorker(request) || refuseForRights(request)) continue
      // If the state is too old, all requests from the first that needs it wait, and so keep their order.
      const isBehindWaiting = state === null && caughtUp !== undefined
      const mustWait = isBehindWaiting || hasPassword(request)
      const isAllowed =
        !mustWait && check(request.service, request.data, state) === null && preparationOf(request) === null
      if (isAllowed) passed.push(request)
      else {
        caughtUp ??= catchUp(engine, request)
        void decideLater(request, caughtUp)
      }
    }
    engine.onRequests(passed)
  }
}
