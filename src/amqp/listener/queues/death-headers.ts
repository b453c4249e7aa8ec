/**
 * Turns a message into its dead letter, as RabbitMQ does: it gets the queue's dead-letter exchange and routing key, and
 * headers that tell its history. The header `x-death` has one entry for each queue and reason for which the message has
 * died, the newest first. That history also shows whether the dead letter would run in a cycle. The folder dead-letters
 * then moves it to other queues.
 *
 * RabbitMQ 3.10 reorders the older entries, so there a letter that was once rejected may go round a cycle more often.
 */
import { headersOf, keysIn, type Message, withProperties } from '../message.ts'
import { fieldOf } from '../wire/from-json.ts'
import { Refusal } from '../wire/refusal.ts'
import {
  type Field,
  fieldIn,
  listField,
  longField,
  readList,
  readTable,
  type Table,
  tableField,
  without,
} from '../wire/tables.ts'
import { plainOf } from '../wire/to-json.ts'
import type { QueueArguments } from './settings.ts'

/** Why a message leaves its queue for others. `due` is only for the listener's hidden queues, which forward all. */
export type Reason = 'rejected' | 'expired' | 'maxlen' | 'delivery_limit' | 'due'

/** A dead letter, or a delayed message that is due, with all that its routing needs. */
export type ForwardedMessage = {
  message: Message
  /** Its routing keys. */
  keys: string[]
  /** Where its routing begins, if not at the message's exchange. */
  exchanges?: readonly string[]
  /** Whether it may go to a queue: a cycle needs a rejection or a publish, or it would never end. */
  mayEnter(queue: string): boolean
}

/** Beyond this, `x-death` loses its oldest entries, so that every dead letter fits into a job. */
const MAX_HEADER_BYTES = 144 * 1024

const valueIn = (death: Table, name: string): unknown => plainOf(fieldIn(death, name) ?? fieldOf(null))

/** For a queue that has an exchange for dead letters. */
export function deadLetterOf(
  message: Message,
  queue: string,
  settings: QueueArguments,
  reason: Reason,
): ForwardedMessage {
  const { 'x-dead-letter-exchange': exchange = '', 'x-dead-letter-routing-key': ownKey } = settings
  const keys = [message.routingKey, ...ccKeysOf(message)]
  const headers = headersOf(message)
  const deaths = deathsIn(headers)
  const repeated = deaths.find((death) => valueIn(death, 'queue') === queue && valueIn(death, 'reason') === reason)
  const allDeaths = [
    repeated === undefined ? firstDeath(message, queue, reason, keys) : countedAgain(repeated),
    ...deaths.filter((death) => death !== repeated),
  ]
  // The entries that the publisher itself has sent make no cycle.
  const beforePublished = new Set(message.oldDeaths ? deaths.slice(-message.oldDeaths) : [])
  const sincePublished = allDeaths.filter((death) => !beforePublished.has(death))
  const fields = Object.entries({ exchange: message.exchange, queue, reason })
  const named = (deaths.length > 0 ? ['last'] : ['first', 'last']).flatMap((which) =>
    fields.map(([name, value]): Table[number] => [`x-${which}-death-${name}`, fieldOf(value)]),
  )
  const kept = without(headers, 'x-death', ...named.map(([name]) => name), ...(ownKey === undefined ? [] : ['CC']))
  const history = allDeaths.map(tableField)
  const write = (): Buffer => tableField([...kept, ['x-death', listField(history)], ...named]).bytes
  let bytes = write()
  for (; bytes.length > MAX_HEADER_BYTES && history.length > 1; bytes = write()) history.length >>= 1
  const dead = withProperties(message, { headers: bytes, expiration: undefined })
  const hiddenKeys = ownKey === undefined ? message.hiddenKeys : undefined
  const oldDeaths = history.length > sincePublished.length ? history.length - sincePublished.length : undefined
  return {
    message: {
      ...dead,
      exchange,
      routingKey: ownKey ?? message.routingKey,
      hiddenKeys,
      oldDeaths,
      delayedBy: undefined,
      waiting: undefined,
    },
    keys: ownKey === undefined ? [...keys, ...(hiddenKeys ?? [])] : [ownKey],
    mayEnter: (target) => closesNoCycle(sincePublished, target),
  }
}

function closesNoCycle(sincePublished: readonly Table[], target: string): boolean {
  const last = sincePublished.findIndex((death) => valueIn(death, 'queue') === target)
  return last === -1 || sincePublished.slice(0, last + 1).some((death) => valueIn(death, 'reason') === 'rejected')
}

/** The `mayEnter` of a dead letter that has been stored. */
export function cycleCheckOf(deadLetter: Message): ForwardedMessage['mayEnter'] {
  const deaths = deathsIn(headersOf(deadLetter))
  const sincePublished = deaths.slice(0, deaths.length - (deadLetter.oldDeaths ?? 0))
  return (target) => closesNoCycle(sincePublished, target)
}

/** The entries of `x-death`, the newest first. */
export function deathsIn(headers: Table): Table[] {
  const field = fieldIn(headers, 'x-death')
  return field?.type === 'A' ? readList(field.bytes).flatMap(tableIn) : []
}

const tableIn = ({ type, bytes }: Field): Table[] => (type === 'F' ? [readTable(bytes)] : [])

/** The further routing keys in the header `CC`. A producer without AMQP may have stored one that is no list. */
export function ccKeysOf(message: Message): string[] {
  try {
    return keysIn(message, 'CC')
  } catch (error) {
    if (error instanceof Refusal) return []
    throw error
  }
}

function firstDeath(
  { exchange, properties: { expiration } }: Message,
  queue: string,
  reason: Reason,
  keys: string[],
): Table {
  const death: Table = [
    ['count', longField('l', 1)],
    ['reason', fieldOf(reason)],
    ['queue', fieldOf(queue)],
    ['time', longField('T', Math.floor(Date.now() / 1000))],
    ['exchange', fieldOf(exchange)],
    ['routing-keys', fieldOf(keys)],
  ]
  return expiration === undefined ? death : [...death, ['original-expiration', { type: 'S', bytes: expiration }]]
}

function countedAgain(death: Table): Table {
  const count = valueIn(death, 'count')
  return [
    ['count', longField('l', Number.isSafeInteger(count) ? (count as number) + 1 : 2)],
    ...without(death, 'count'),
  ]
}
