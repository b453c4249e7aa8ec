/** Shows a queue or channel with a hashed name by its name in AMQP and its virtual host, as in `mail (shop)`. */
import { signal } from '@preact/signals'
import type { AmqpName } from '../../protocol/console/amqp.ts'
import type { QueueOverview } from '../queues/types.ts'
import { request } from './api.ts'
import { linkTo } from './route.ts'

const HASHED = /^amqp\.(?:([^/]+)\/)?(.*)~[0-9a-f]{16}$/
const MAX_NAMES = 10_000

/** By native name. */
const amqpNames = signal<ReadonlyMap<string, AmqpName>>(new Map())
const asked = new Set<string>()
/** A long list must leave the browser some connections, so its names are read one after the other. */
let lastRequest: Promise<unknown> = Promise.resolve()

export function learnNames(overview: QueueOverview): QueueOverview {
  const known = amqpNames.peek()
  const added = [...overview.queues, ...overview.worst].flatMap(({ queue, amqp }) =>
    amqp === undefined || known.has(queue) ? [] : [[queue, amqp] as const],
  )
  if (added.length > 0) amqpNames.value = new Map([...known, ...added].slice(-MAX_NAMES))
  return overview
}

function askOnce(queue: string): void {
  if (asked.has(queue) || asked.size >= MAX_NAMES) return
  asked.add(queue)
  lastRequest = lastRequest
    .then(() => request<QueueOverview>(`/queues?${new URLSearchParams({ queue })}`))
    .then(learnNames, () => {})
}

/** The page writes `#` before a channel's name, so people type it too. */
export const withoutHash = (typed: string): string => typed.trim().replace(/^#\s*/, '')

/** A browser would hide the spaces at the ends of a name, which AMQP allows. */
export const visibleName = (name: string): string => name.replace(/^\s+|\s+$/g, (spaces) => '␣'.repeat(spaces.length))

/** Until the console has told the name, and for a deleted queue, it is what stands before the hash. */
export function shownName(native: string): string {
  const [, vhost = '/', beginning] = HASHED.exec(native) ?? []
  if (beginning === undefined) return native
  const amqp = amqpNames.value.get(native)
  if (amqp === undefined) askOnce(native)
  return `${visibleName(amqp?.name ?? beginning)} (${amqp?.vhost ?? vhost})`
}

export const linkToAmqpQueue = ({ vhost, name }: AmqpName): string =>
  `${linkTo('queues', name)}?vhost=${encodeURIComponent(vhost)}`

export function linkToQueue(native: string): string {
  const amqp = amqpNames.value.get(native)
  return amqp === undefined ? linkTo('queues', native) : linkToAmqpQueue(amqp)
}
