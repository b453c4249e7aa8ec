/**
 * All of a message but its body as a job's `meta`, where `grep` finds it, and back. If that would not give the same
 * properties again, `meta.raw` has their bytes too. On both ways, `meta` stays the JSON that its line has.
 */
import { type Data, isMap } from '../../../protocol/envelope.ts'
import { checkJson } from '../../../protocol/json-values.ts'
import { LIMITS } from '../../../protocol/limits.ts'
import { JsonMembers, memberNames } from '../../../protocol/payload/json-members.ts'
import { MetaBytes } from '../../../protocol/payload/meta.ts'
import { LISTENER_LIMITS } from '../limits.ts'
import type { Message, WaitingNote } from '../message.ts'
import { PROPERTY_NAMES, writeJsonProperties } from '../wire/from-json.ts'
import { readProperties, splitProperties } from '../wire/properties.ts'
import { Refusal } from '../wire/refusal.ts'
import { JsonWriter } from '../wire/to-json.ts'

/** Up to this size, `meta` has the headers as a map. The rest of its limit is for notes. */
const PLAIN_LIMITS = { ...LIMITS.listenerMeta, bytes: Math.min(LIMITS.listenerMeta.bytes, 200 * 1024) }
const NOTES = ['bcc', 'old_deaths', 'delayed_by', 'orphaned_at', 'waiting']
const NAMES = memberNames([...PROPERTY_NAMES, 'exchange', 'routing_key', 'raw', 'accepted_at', ...NOTES])
const JSON_TYPE = '"content_type":"application/json",'

/** The `meta` that this listener has made of a message. */
export class OwnMeta extends MetaBytes {
  readonly acceptedAt: number | undefined

  constructor(bytes: Buffer, acceptedAt?: number) {
    super(bytes)
    this.acceptedAt = acceptedAt
  }

  /** @param notes their values need no escapes */
  with(notes: Data & { accepted_at: number | undefined }): OwnMeta {
    const bytes = Buffer.concat([this.bytes.subarray(0, -1), Buffer.from(`,${JSON.stringify(notes).slice(1)}`)])
    return new OwnMeta(bytes, notes.accepted_at ?? this.acceptedAt)
  }
}

/** The `meta` in a line, which a native producer may have made too. */
export class LineMeta extends MetaBytes {
  readonly members: JsonMembers = new JsonMembers(this.bytes, NAMES)
}

/** For the few jobs whose `meta` is changed or read as a whole. */
export const plainMetaOf = ({ meta }: Data): Data => (meta instanceof MetaBytes ? meta.toJSON() : (meta as Data))

export function isFromListener({ meta }: Data): boolean {
  if (meta instanceof LineMeta) return meta.members.has('exchange') && meta.members.has('routing_key')
  return meta instanceof OwnMeta || (isMap(meta) && 'exchange' in meta && 'routing_key' in meta)
}

export function acceptedAtOf(job: Data): number | undefined {
  const { meta } = job
  if (meta instanceof OwnMeta) return meta.acceptedAt
  const time = meta instanceof LineMeta ? meta.members.get('accepted_at') : isMap(meta) && meta.accepted_at
  return typeof time === 'number' && isFromListener(job) ? time : undefined
}

/** @returns null if the properties do not fit */
export function metaOf(message: Message, withHeaders = true): OwnMeta | null {
  const { exchange, routingKey, raw } = message
  const writer = new JsonWriter(exchange.length + routingKey.length + raw.length)
  writer.put('{"exchange":')
  writer.string(exchange)
  writer.put(',"routing_key":')
  writer.string(routingKey)
  writer.properties(raw, withHeaders)
  if (!writer.isExact) {
    writer.put(',"raw":')
    writer.base64(raw)
  }
  writer.put('}')
  const meta = new OwnMeta(writer.finish())
  const limits = withHeaders ? PLAIN_LIMITS : LIMITS.listenerMeta
  const surelyFits = meta.bytes.length <= limits.bytes && writer.depth < limits.depth
  if (surelyFits || checkJson('meta', meta.toJSON(), limits) === null) return meta
  // Headers that are too deep, or too large to be there twice.
  return withHeaders ? metaOf(message, false) : null
}

/**
 * If a native producer added the job, its `meta` becomes the message's headers.
 * @param isJson whether the body is JSON, for lack of a content type  @param queue the routing key of such a job
 */
export function messageWith(meta: unknown, body: Buffer, isJson: boolean, queue: string): Message {
  const members = membersOf(meta)
  const exchange = members?.get('exchange')
  const routingKey = members?.get('routing_key', queue)
  if (members === null || !isShort(exchange) || !isShort(routingKey)) {
    const raw = propertiesIn(`{${isJson ? JSON_TYPE : ''}"delivery_mode":2,"headers":${members?.json ?? null}}`)
    return { exchange: '', routingKey: queue, properties: splitProperties(raw), raw, body }
  }
  const raw =
    rawIn(members) ??
    (isJson ? propertiesIn(`{${JSON_TYPE}${members.json.toString('utf8', 1)}`) : writeJsonProperties(members))
  const message: Message = { exchange, routingKey, properties: splitProperties(raw), raw, body }
  if (members.hasAnyFrom(NOTES[0]!)) addNotes(message, members)
  return message
}

function membersOf(meta: unknown): JsonMembers | null {
  if (meta instanceof LineMeta) return meta.members
  if (meta instanceof MetaBytes) return new JsonMembers(meta.bytes, NAMES)
  return isMap(meta) ? new JsonMembers(Buffer.from(JSON.stringify(meta)), NAMES) : null
}

const propertiesIn = (json: string): Buffer => writeJsonProperties(new JsonMembers(Buffer.from(json), NAMES))

function rawIn(members: JsonMembers): Buffer | null {
  const base64 = members.get('raw')
  if (typeof base64 !== 'string') return null
  const raw = Buffer.from(base64, 'base64')
  try {
    readProperties(raw)
    return raw
  } catch (error) {
    if (error instanceof Refusal) return null
    throw error
  }
}

function addNotes(message: Message, members: JsonMembers): void {
  const bcc = members.get('bcc')
  if (Array.isArray(bcc) && bcc.length <= LISTENER_LIMITS.furtherKeys)
    message.hiddenKeys = bcc
      .flatMap((key) => (typeof key === 'string' ? `${Buffer.from(key, 'base64')}` : []))
      .filter(isShort)
  const oldDeaths = members.get('old_deaths')
  if (typeof oldDeaths === 'number' && oldDeaths >= 1) message.oldDeaths = oldDeaths
  const delayedBy = members.get('delayed_by')
  if (Array.isArray(delayedBy)) message.delayedBy = delayedBy.filter(isShort)
  const orphanedAt = members.get('orphaned_at')
  if (Array.isArray(orphanedAt)) message.orphanedAt = orphanedAt.filter(isShort)
  const waiting = members.get('waiting')
  if (isMap(waiting)) message.waiting = waitingNoteOf(waiting)
}

const isShort = (text: unknown): text is string => typeof text === 'string' && Buffer.byteLength(text) <= 255

const waitingNoteOf = ({ served, exchanges, dedupe, id }: Data): WaitingNote => ({
  served: Array.isArray(served) ? served.filter(isShort) : 'all',
  ...(Array.isArray(exchanges) && { exchanges: exchanges.filter(isShort) }),
  ...(isShort(dedupe) && { dedupe }),
  ...(isShort(id) && { id }),
})
