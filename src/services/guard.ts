/**
 * Protects the server from errors in plug-ins. If a plug-in's function throws, or returns something that cannot be sent
 * or stored, the request is refused with `internal`. A function that never returns still blocks the server.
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

/** The fields of a public line that belong to Compasso, not to the service. */
const RESERVED = ['n', 'clock', 'origin', 'seq', 'id', 'time', 'log', 'skipped']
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

/** A misspelt right, or a promise, would otherwise pass as needing nothing. */
const guardNeeds =
  ({ needs }: PluginService) =>
  (request: Data): Needs | null => {
    const said = returned((needs as (request: Data) => unknown)(request))
    const { success, data } = NEEDS.safeParse(said)
    if (success && !(said instanceof Promise)) return data
    throw new Error(`needs must return null, or lists of names under ${RIGHTS.join(', ')}`)
  }

function wrap<State>(service: PluginService, stateOf: (state: State) => unknown): Service<State> {
  const { name } = service
  if (service.ack === 'stateless')
    return {
      ...service,
      answer: (request, host) =>
        trying(name, () => readAnswer(returned(service.answer(request, host)))) as { data: Data },
    }
  if (service.ack === 'read')
    return {
      ...service,
      read: (request, state) => trying(name, () => readAnswer(returned(service.read(request, stateOf(state))))),
    }
  return guardWrites(service, stateOf)
}

function guardWrites<State>(service: PluginWrite<unknown>, stateOf: (state: State) => unknown): WriteService<State> {
  const { name, apply, describe, ...rest } = service
  const guarded: WriteService<State> = {
    ...rest,
    name,
    prepare: (request, state) =>
      trying(name, () => {
        const prepared = readPrepared(returned(service.prepare(request, stateOf(state))))
        // The publication is made later, when the request can no longer be refused. So it is checked now.
        if ('body' in prepared) checkPublication(service, prepared.body)
        return prepared
      }),
  }
  if (apply !== undefined) guarded.apply = (event, state) => applying(() => apply(event, stateOf(state)))
  if (describe !== undefined) guarded.describe = (code, request) => wordsFor(code, () => describe(code, request))
  const { publication } = service
  if (publication !== undefined)
    guarded.publication = { ...publication, map: (body) => asPublished(publication.map(body)) }
  return guarded
}

function trying<T>(name: string, work: () => T): T | { refusal: Refusal } {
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
function applying(apply: () => unknown): ErrorCode | null {
  try {
    const code = returned(apply()) ?? null
    return code === null ? null : (readCode(code) ?? 'internal')
  } catch {
    return 'internal'
  }
}

function wordsFor(code: ErrorCode, describe: () => unknown): string {
  try {
    const words = returned(describe())
    return typeof words === 'string' ? words : code
  } catch {
    return code
  }
}

function readAnswer(said: unknown): Answer | { refusal: Refusal } {
  const refusal = refusalIn(said)
  if (refusal !== null) return { refusal }
  if (isMap(said) && isMap(said.data)) return { data: captureMap(said.data, 'data') }
  if (isMap(said) && said.query !== undefined) return { query: QUERY.parse(said.query) }
  throw new Error('it must return { data }, { query } or { refusal }, and not a promise')
}

function readPrepared(said: unknown): Prepared {
  const refusal = refusalIn(said)
  if (refusal !== null) return { refusal }
  if (!isMap(said) || !isMap(said.body))
    throw new Error('prepare must return { body } or { refusal }, and not a promise')
  const body = captureMap(said.body, 'body')
  const reserved = RESERVED.find((field) => Object.hasOwn(body, field))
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

/** A reply is encoded later, when `apply` may have changed the state that it shows. */
function captureMap(map: Data, name: string): Data {
  const copy = captureOfPlugin(map, name)
  if (isMap(copy)) return copy
  throw new Error(`${name} must be a map`)
}

/** An event that a server of another release has accepted cannot be refused here, and is published as it is. */
function asPublished(map: Data): Data {
  try {
    return captureMap(map, 'publication')
  } catch {
    return map
  }
}

function refusalIn(said: unknown): Refusal | null {
  if (!isMap(said) || !isMap(said.refusal)) return null
  const { description, reason } = said.refusal
  const code = readCode(said.refusal.code)
  if (code === null || typeof description !== 'string')
    throw new Error('a refusal must have a code of the protocol and a description')
  return refuse(
    code,
    description,
    REASONS.find((one) => one === reason),
  )
}

function checkPublication({ publication }: PluginWrite<unknown>, body: Data): void {
  if (publication === undefined) return
  if (typeof returned(publication.topic(body)) !== 'string') throw new Error('publication.topic must return text')
  const map = returned(publication.map(body))
  if (!isMap(map)) throw new Error('publication.map must return a map')
  captureMap(map, 'publication')
}
