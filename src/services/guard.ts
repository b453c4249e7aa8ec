/**
 * Protects the server from errors in plug-ins, which are services that a user has written. Each function of such a
 * service is wrapped, so that it sees only the plug-in's own state, and its result is checked and copied. If it throws,
 * or returns something that cannot be sent or stored, the request is refused with the code `internal`. A function that
 * never returns still blocks the server.
 *
 * A service has `answer` if it is stateless, and `read` if it reads the state. A write service has `prepare`, which
 * makes an event's body, `apply`, which every server runs on that event, and perhaps a `publication` for subscribers.
 * The helper `returned` passes a result on, and keeps a rejected promise from ending the process.
 */

import { z } from 'zod'
import { captureOfPlugin } from '../protocol/capture.ts'
import { type Data, isDeeper, isMap } from '../protocol/envelope.ts'
import { type ErrorCode, quote, REASONS, type Refusal, readCode, refuse } from '../protocol/errors.ts'
import { LIMITS } from '../protocol/limits.ts'
import { OF_PLUGIN } from '../protocol/plugin.ts'
import { type Needs, RIGHTS } from '../protocol/rights.ts'
import { type Answer, firstLine, type Prepared, type Service, type WriteService } from '../protocol/service.ts'
import type { PluginService, PluginWrite } from './kit.ts'
import { returned } from './plugins.ts'

/** The fields that Compasso itself writes into an event's line in the log file, so that a body must not have them. */
const RESERVED_FIELDS = ['n', 'clock', 'origin', 'seq', '_fp', 'id', 'time', 'log', 'skipped']
const position = z.number().int().min(0).nullable()
const QUERY = z.strictObject({
  log: z.string(),
  anyOf: z.array(z.record(z.string(), z.unknown())),
  limit: z.number().int().min(1).max(LIMITS.historyItems),
  before: position,
  after: position,
})
const NEEDS = z.partialRecord(z.enum(RIGHTS), z.array(z.string())).nullable()

/**
 * Wraps a plug-in's service.
 * @param stateOf finds the plug-in's own part of the whole state
 * @returns the service as the core calls it
 */
export const guard = <State>(service: PluginService, stateOf: (state: State) => unknown): Service<State> =>
  Object.assign(wrap(service, stateOf), { [OF_PLUGIN]: true }, service.needs && { needs: guardNeeds(service) })

/**
 * Checks what `needs` returns, which is the rights that a request requires of an access key. A misspelt right, or a
 * promise, would otherwise count as needing no rights.
 */
const guardNeeds =
  ({ needs }: PluginService) =>
  (request: Data): Needs | null => {
    const result = returned((needs as (request: Data) => unknown)(request))
    const { success, data } = NEEDS.safeParse(result)
    if (success && !(result instanceof Promise)) return data
    throw new Error(`needs must return null, or lists of names under ${RIGHTS.join(', ')}`)
  }

function wrap<State>(service: PluginService, stateOf: (state: State) => unknown): Service<State> {
  const { name } = service
  if (service.ack === 'stateless')
    return {
      ...service,
      answer: (request, host) =>
        refusingErrors(name, () => readAnswer(returned(service.answer(request, host)))) as { data: Data },
    }
  if (service.ack === 'read')
    return {
      ...service,
      read: (request, state) => refusingErrors(name, () => readAnswer(returned(service.read(request, stateOf(state))))),
    }
  return guardWrites(service, stateOf)
}

function guardWrites<State>(service: PluginWrite<unknown>, stateOf: (state: State) => unknown): WriteService<State> {
  const { name, apply, describe, ...rest } = service
  const guarded: WriteService<State> = {
    ...rest,
    name,
    prepare: (request, state) =>
      refusingErrors(name, () => {
        const prepared = readPrepared(returned(service.prepare(request, stateOf(state))))
        // The publication is made later, when the request can no longer be refused. So it is checked now.
        if ('body' in prepared) checkPublication(service, prepared.body)
        return prepared
      }),
  }
  if (apply !== undefined) guarded.apply = (event, state) => applySafely(() => apply(event, stateOf(state)))
  if (describe !== undefined) guarded.describe = (code, request) => describeSafely(code, () => describe(code, request))
  const { publication } = service
  if (publication !== undefined)
    guarded.publication = { ...publication, map: (body) => asPublished(publication.map(body)) }
  return guarded
}

function refusingErrors<T>(name: string, work: () => T): T | { refusal: Refusal } {
  try {
    return work()
  } catch (error) {
    return { refusal: refuse('internal', `service ${name} failed: ${firstLine(error)}`) }
  }
}

/**
 * Calls `apply`. The result is the same on every replica. If `apply` throws, the event counts as having no effect, so
 * `apply` must check everything before it changes anything.
 */
function applySafely(apply: () => unknown): ErrorCode | null {
  try {
    const code = returned(apply()) ?? null
    return code === null ? null : (readCode(code) ?? 'internal')
  } catch {
    return 'internal'
  }
}

function describeSafely(code: ErrorCode, describe: () => unknown): string {
  try {
    const description = returned(describe())
    return typeof description === 'string' ? description : code
  } catch {
    return code
  }
}

function readAnswer(result: unknown): Answer | { refusal: Refusal } {
  const refusal = refusalIn(result)
  if (refusal !== null) return { refusal }
  if (isMap(result) && isMap(result.data)) return { data: captureMap(result.data, 'data') }
  if (isMap(result) && result.query !== undefined) return { query: QUERY.parse(result.query) }
  throw new Error('it must return { data }, { query } or { refusal }, and not a promise')
}

function readPrepared(result: unknown): Prepared {
  const refusal = refusalIn(result)
  if (refusal !== null) return { refusal }
  if (!isMap(result) || !isMap(result.body))
    throw new Error('prepare must return { body } or { refusal }, and not a promise')
  const body = captureMap(result.body, 'body')
  const reserved = RESERVED_FIELDS.find((field) => Object.hasOwn(body, field))
  if (reserved !== undefined) throw new Error(`the body must not have a field ${reserved}`)
  // The body is converted to JSON and back, so that `apply` gets the same here as on every other replica.
  const text = JSON.stringify(body, onlyFinite)
  if (Buffer.byteLength(text) > LIMITS.pluginEventBytes)
    throw new Error(`the body has more than ${LIMITS.pluginEventBytes} bytes`)
  if (isDeeper(body, LIMITS.depth)) throw new Error(`the body is more than ${LIMITS.depth} levels deep`)
  return { body: JSON.parse(text) }
}

function onlyFinite(field: string, value: unknown): unknown {
  if (typeof value !== 'number' || Number.isFinite(value)) return value
  throw new Error(`the body has ${value} in ${quote(field)}, which JSON would store as null`)
}

/** Copies a map, because a reply is encoded later, when `apply` may have changed the state to which the map refers. */
function captureMap(map: Data, name: string): Data {
  const copy = captureOfPlugin(map, name)
  if (isMap(copy)) return copy
  throw new Error(`${name} must be a map`)
}

/**
 * Copies a publication if it can. An event that a server of another release has accepted can no longer be refused, so a
 * map that fails the check is published as it is.
 */
function asPublished(map: Data): Data {
  try {
    return captureMap(map, 'publication')
  } catch {
    return map
  }
}

function refusalIn(result: unknown): Refusal | null {
  if (!isMap(result) || !isMap(result.refusal)) return null
  const { description, reason } = result.refusal
  const code = readCode(result.refusal.code)
  if (code === null || typeof description !== 'string')
    throw new Error('a refusal must have a code of the protocol and a description')
  return refuse(
    code,
    description,
    REASONS.find((known) => known === reason),
  )
}

function checkPublication({ publication }: PluginWrite<unknown>, body: Data): void {
  if (publication === undefined) return
  if (typeof returned(publication.topic(body)) !== 'string') throw new Error('publication.topic must return text')
  const map = returned(publication.map(body))
  if (!isMap(map)) throw new Error('publication.map must return a map')
  captureMap(map, 'publication')
}
