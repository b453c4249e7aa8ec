/** Checks requests before the engine gets them. A request that is allowed passes at once. */
import type { ClientRequest, RawRequest } from '../../core/types.ts'
import { createTokens, isWeak, type Tokens } from '../../platform/keys/tokens.ts'
import { type Data, isAboutPassword } from '../../protocol/envelope.ts'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'
import { checkName, isInternal } from '../../protocol/names.ts'
import { isOfPlugin } from '../../protocol/plugin.ts'
import { type Application, unknownService } from '../../protocol/service.ts'
import { checkActor, findUser } from '../../services/actors.ts'
import type { ChatState } from '../../services/chat/state.ts'
import type { State } from '../../services/index.ts'
import { eraseAccount } from '../../services/storage/account.ts'
import { answer, type ReplyTo } from '../clients/replies.ts'
import { refuseForeign } from '../clients/served.ts'
import type { ServerContext } from '../context.ts'
import type { Engine } from '../engine.ts'
import { catchUp, Refused, UNCERTAIN } from '../own-request.ts'
import { beginsAtPosition, checkBeginning } from '../queues/beginning.ts'
import { createLogin } from './login.ts'
import { lacksClaim, recordClaim } from './older-claims.ts'

/** Why a request with this token may not act as this user, or null. */
export function checkToken(tokens: Tokens, { passwords }: ChatState, user: string, token: unknown): Refusal | null {
  const hash = passwords.get(user)
  if (hash === undefined || tokens.mayActAs(token, user, hash)) return null
  const why = token == null ? 'the request has no token' : 'the token has ended or is not for this user'
  return refuse('unauthorised', `${quote(user)} has a password, and ${why}; log in with the password`)
}

export type Authoriser = Pick<Required<Engine>, 'onRequests' | 'onRaw'>

const STREAM_KEEPS = refuse(
  'bad_request',
  "this cluster's log is a stream of RabbitMQ, which keeps everything, so it cannot erase a user; ask its operator",
)

const TOO_WEAK = refuse(
  'unauthorised',
  'this token was given to a worker, so it cannot erase its user; log in with the password, and use that token',
)

/** @param isLogKept whether the engine's log keeps every event for good */
export function createAuthoriser(
  { clusterKey, audit }: ServerContext,
  app: Application,
  engine: Engine,
  isLogKept = false,
): Authoriser {
  const tokens = createTokens(clusterKey)
  const logIn = createLogin(engine, clusterKey, audit)

  const hasPassword = ({ service, data }: ClientRequest): boolean =>
    isAboutPassword(data) && app.services.get(service)?.name === 'login'

  /** Call this for a request that `check` has allowed. */
  const needsClaim = ({ service, data }: ClientRequest): boolean =>
    service === eraseAccount.name &&
    app.compactable !== undefined &&
    lacksClaim(engine.state() as State | null, data.user as string)

  /**
   * Also spells the acting user in `data` as the files do, so that the service gets the very name that was checked (A8).
   * @param state null if it may lack a password
   */
  const check = (name: string, data: Data, state: ChatState | null): Refusal | null => {
    if (isInternal(name)) return unknownService(app, name)
    const service = app.services.get(name)
    // A worker may have recorded the name just now, so this refusal too is decided again.
    if (service === undefined) return state === null ? UNCERTAIN : refuseForeign(app, name, state as State)
    if (beginsAtPosition(name, data) && !isOfPlugin(service) && engine.visibleFiles()?.manifest() != null)
      return state === null ? UNCERTAIN : checkBeginning(state as State, engine.visibleFiles()!, data)
    if (service.ack === 'stateless' || service.actor === undefined) return null
    const erases = name === eraseAccount.name && !isOfPlugin(service)
    if (erases && isLogKept) return STREAM_KEEPS
    for (const field of service.actor) {
      const sent = data[field]
      // The schema refuses what is not a name.
      if (typeof sent !== 'string' || checkName(sent, field) !== null) continue
      if (state === null) return UNCERTAIN
      const user = service.name === 'login' ? sent : findUser(sent, state as State)
      if (user !== sent) data[field] = user
      if (erases) {
        // A9.
        if (!state.passwords.has(user)) data.token = null
        return checkToken(tokens, state, user, data.token) ?? (isWeak(data.token) ? TOO_WEAK : null)
      }
      const refusal =
        checkToken(tokens, state, user, data.token) ??
        (service.ack === 'read' ? null : checkActor(user, service.log, state as State))
      if (refusal !== null) return refusal
    }
    return null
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
      if (refusal === null && needsClaim(request)) await recordClaim(engine, request, request.data.user as string)
    } catch (error) {
      if (!(error instanceof Refused)) throw error
      // Without RPC workers, the state has no say in which services there are.
      const isUnknown = !app.services.has(request.service) && (engine.state() as State | null)?.served.length === 0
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

  const onRequests = (requests: readonly ClientRequest[]): void => {
    const state = engine.isCurrent() ? engine.state() : null
    const passed: ClientRequest[] = []
    let caughtUp: Promise<unknown> | undefined
    for (const request of requests) {
      // If the state is too old, all requests from the first that needs it wait, and so keep their order.
      const isBehindWaiting = state === null && caughtUp !== undefined
      const mustWait = isBehindWaiting || hasPassword(request)
      const isAllowed = !mustWait && check(request.service, request.data, state) === null && !needsClaim(request)
      if (isAllowed) passed.push(request)
      else {
        caughtUp ??= catchUp(engine, request)
        void decideLater(request, caughtUp)
      }
    }
    engine.onRequests(passed)
  }

  /** A batch stays bytes only if all its requests are allowed as they are spelled. */
  const onRaw = (request: RawRequest): void => {
    const { name, service, heads } = request.raw
    const state = engine.isCurrent() ? engine.state() : null
    const isAllowed = (head: Data): boolean => {
      const data = { ...head }
      return check(name, data, state) === null && (service.actor ?? []).every((field) => data[field] === head[field])
    }
    if (engine.onRaw !== undefined && heads.every(isAllowed)) engine.onRaw(request)
    else onRequests(request.open())
  }
  return { onRequests, onRaw }
}
