/**
 * The routes under `/lab`. Each answers with the Lab's whole state.
 *
 * - `GET /lab` only reads. `POST /lab/heal` ends all faults and any lesson.
 * - `POST /lab/faults` starts a fault, as in `{"kind":"pause","servers":[2,3],"seconds":5}`. `pause` freezes a server
 *   and `kill` kills it. `cut` takes away its contact with servers and `ref`, and `delay` delays that by `ms`. `clock`
 *   moves its clock by `ms`, `disk` makes it refuse clients' writes, and `links` makes it replicate through the proxy.
 * - `POST /lab/lesson` starts the lesson `number`, and `/lab/prediction` runs its experiment with a `choice`.
 * - `POST /lab/challenge` starts the challenge, and `/lab/verdict` ends it.
 * An invalid body gets 400, a request at the wrong moment 409, a remote or proxied one 404, and another site's page
 * 403.
 */
import type { FastifyInstance } from 'fastify'
import { z } from 'zod'
import { HttpError } from '../../http/gateway/http-error.ts'
import { readQuery } from '../../http/gateway/query.ts'
import type { LabState } from '../../protocol/console/lab.ts'
import { FAULT_KINDS, type FaultKind, MAX_FAULT_SECONDS, USUAL_FAULT_SECONDS } from '../../protocol/faults.ts'
import { type Challenge, runChallenge } from './challenge.ts'
import { LESSONS, type LessonRun, runLesson } from './lessons/run.ts'
import { findSurroundings, type LabContext } from './surroundings.ts'

const BODY_BYTES = 4096
const DAY_MS = 86_400_000
const AMOUNTS_MS: Partial<Record<FaultKind, { min: number; usual: number; max: number }>> = {
  delay: { min: 1, usual: 200, max: 2000 },
  clock: { min: -DAY_MS, usual: 5000, max: DAY_MS },
}
/** With fewer servers, none may fail. */
const LEAST_SERVERS = 3

export function addLabRoutes(app: FastifyInstance, context: LabContext): void {
  const surroundings = findSurroundings(context)
  if (surroundings === null) return
  const { breaker, servers } = surroundings
  // There is one cluster, so there is one experiment at a time, which all pages see.
  let lesson: LessonRun | null = null
  let challenge: Challenge | null = null
  const stopExperiment = (): void => {
    lesson?.stop()
    lesson = null
    // A verdict stays until the next challenge, so that its report can still be saved.
    if (['judged', 'failed'].includes(challenge?.state().phase ?? '')) return
    challenge?.stop()
    challenge = null
  }
  const state = (): LabState => ({
    servers: servers(),
    faults: breaker.faults().map(({ seconds, until, ...what }) => ({
      what: lesson?.hidesFaults() ? null : what,
      seconds,
      leftMs: Math.max(0, until - Date.now()),
    })),
    lesson: lesson?.state ?? null,
    challenge: challenge?.state() ?? null,
  })

  void app.register(async (scope) => {
    const post = <S extends z.ZodObject>(path: string, schema: S, act: (body: z.output<S>) => unknown): void => {
      scope.post(path, { bodyLimit: BODY_BYTES }, async ({ body }) => {
        await act(readQuery(schema, body))
        return state()
      })
    }
    const nothing = z.strictObject({})
    // Any site can post plain text, but JSON only with CORS. The origin that may call services may not break servers.
    scope.removeContentTypeParser('text/plain')
    scope.addHook('onRequest', async (request) => {
      const { origin, host } = request.headers
      // By default, nginx adds no header, but speaks HTTP/1.0.
      if (!surroundings.isLocal(request) || request.raw.httpVersion === '1.0')
        throw new HttpError(404, 'there is no Lab behind a reverse proxy, or for other machines')
      if (origin !== undefined && origin !== `http://${host}`)
        throw new HttpError(403, "only the console's own page may use the Lab")
    })
    scope.addHook('onClose', async () => {
      stopExperiment()
      void breaker.heal()
    })

    scope.get('/lab', async () => state())
    post('/lab/faults', z.looseObject({}), async (body) => {
      await surroundings.countServers()
      const asked = readQuery(faultSchema(servers().length), body)
      const order = { ...asked, ms: amountOf(asked.kind, asked.ms) }
      if (lesson?.isBusy()) throw new HttpError(409, 'a lesson is using the cluster; wait, or heal everything')
      const phase = challenge?.state().phase
      if (phase === 'preparing' || phase === 'judging')
        throw new HttpError(409, 'the challenge is healing the cluster; wait a moment')
      challenge?.note(order)
      return breaker.break(order)
    })
    post('/lab/heal', nothing, () => {
      // Without its faults, a lesson would come to a wrong result.
      if (lesson?.isBusy()) stopExperiment()
      return breaker.heal()
    })
    post('/lab/lesson', z.strictObject({ number: z.int().min(1).max(LESSONS.length) }), async ({ number }) => {
      await surroundings.countServers()
      if (servers().length < LEAST_SERVERS)
        throw new HttpError(409, `the lessons need ${LEAST_SERVERS} servers or more; REPLICAS is ${servers().length}`)
      stopExperiment()
      lesson = runLesson(surroundings, number)
    })
    post('/lab/prediction', z.strictObject({ choice: z.string() }), ({ choice }) => {
      if (lesson?.state.phase !== 'asking') throw new HttpError(409, 'no lesson is waiting for a prediction')
      const { choices } = lesson.state
      if (!choices.includes(choice)) throw new HttpError(400, `choice must be one of: ${choices.join(', ')}`)
      lesson.predict(choice)
    })
    post('/lab/challenge', nothing, async () => {
      await surroundings.countServers()
      stopExperiment()
      challenge = runChallenge(surroundings)
    })
    post('/lab/verdict', nothing, () => {
      if (challenge?.state().phase !== 'running') throw new HttpError(409, 'no challenge is running')
      challenge.finish()
    })
  })
}

const faultSchema = (servers: number) =>
  z.strictObject({
    kind: z.enum(FAULT_KINDS),
    servers: z.array(z.int().min(1).max(servers)).min(1).max(servers),
    seconds: z.int().min(1).max(MAX_FAULT_SECONDS).default(USUAL_FAULT_SECONDS),
    ms: z.int().optional(),
  })

/** Checks `ms`, whose limits depend on the kind of fault. */
function amountOf(kind: FaultKind, ms: number | undefined): number {
  const { min, usual, max } = AMOUNTS_MS[kind] ?? { min: 0, usual: 0, max: 0 }
  if (ms === undefined) return usual
  if (ms < min || ms > max) throw new HttpError(400, `ms: ${kind} takes ${max === 0 ? 'none' : `${min} to ${max}`}`)
  return ms
}
