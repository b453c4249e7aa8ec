/**
 * Simulated clients. Like the client library, each sends one request or batch at a time and repeats it under the same
 * ids until it is answered. Now and then a client sends it twice at once, and the broker gives the copies to two servers.
 */

import { isMap } from '../../src/protocol/envelope.ts'
import { type ErrorCode, isRetriable } from '../../src/protocol/errors.ts'
import { sentId } from '../../src/protocol/id-scope.ts'
import { tick } from '../../src/protocol/lamport.ts'
import { decode, encode } from '../../src/protocol/msgpack/codec.ts'
import { CATALOGUE } from '../../src/services/course/music/tracks.ts'
import type { Operation } from '../checks/operation.ts'
import { Violation } from '../checks/violation.ts'
import { drawCopy, MOST_IN_BATCH, TEXTS } from '../weather/batches.ts'
import { nextId } from '../weather/keys.ts'
import { carry } from '../weather/network.ts'
import { countFault } from '../world.ts'
import { createRivals, RIVAL_CLIENTS } from './rivals.ts'
import type { Cluster } from './types.ts'

const RETRY_MS = 700
const GIVE_UP_MS = 15_000
/** About as long as a request takes, ms. A client pauses for it, so that batches make no more events than requests. */
const REQUEST_MS = 20
/** Publications go to these channels. Others are created during the run, so that reads always have something new to see. */
const CHANNELS = ['bossa', 'choro', 'fado', 'forro', 'frevo', 'lundu', 'maxixe', 'morna', 'samba', 'xote']
/** With fewer channels, those of a batch soon all exist. */
const FEW_CHANNELS = CHANNELS.slice(0, 3)
const MUSIC = ['playlist.create', 'playlist.delete', 'playlist.add', 'playlist.add', 'playlist.remove', 'play'] as const
const MORE_CHANNELS = Array.from({ length: 80 }, (_, i) => `${CHANNELS[i % 10]}-${i}`)

export type Clients = {
  operations: Operation[]
  /** The requests that share their ids, which checks/reused-ids.ts judges. */
  rivals: Operation[]
  /** Requests under way. */
  readonly busy: number
  /** A reply from the broker. */
  receive(identity: string, body: Uint8Array): void
  start(count: number): void
  stop(): void
  /** Lets the clients go on, after all have come to rest. */
  resume(): void
}

type Client = {
  name: string
  publishes: boolean
  clock: number
  /** How many of the ids that all keys use it has taken. */
  commonIds: number
  current: ((id: unknown, data: Record<string, unknown>) => void) | null
}

export function createClients(cluster: () => Cluster): Clients {
  const operations: Operation[] = []
  const clients = new Map<string, Client>()
  let busy = 0
  let stopped = false

  const rivals: Operation[] = []
  const drawRival = createRivals(cluster, rivals)
  const nextRival = (client: Client): void => {
    const { random, schedule } = cluster().world
    busy++
    perform(cluster(), client, [drawRival(client.name)], () => {
      busy--
      schedule.after(random.between(0, 25 * REQUEST_MS), () => next(client))
    })
  }

  const next = (client: Client): void => {
    if (stopped) return
    if (RIVAL_CLIENTS.includes(client.name)) return nextRival(client)
    const { world, check, broker } = cluster()
    busy++
    const first = draw(cluster(), client, operations.length + 1)
    const batch =
      world.weather.batches && first.service === 'publish'
        ? drawBatch(cluster(), client, first, operations.length)
        : [first]
    for (const operation of batch) {
      operation.brokerLife = broker.life
      if (operation.seen === null) check.asked(operation.id)
      operations.push(operation)
    }
    perform(cluster(), client, batch, () => {
      busy--
      const pause = batch.length * world.random.between(0, world.weather.think) + (batch.length - 1) * REQUEST_MS
      world.schedule.after(pause, () => next(client))
    })
  }
  return {
    operations,
    rivals,
    get busy() {
      return busy
    },
    receive(identity, body) {
      const client = clients.get(identity)!
      for (const reply of [decode(body)].flat()) {
        if (!isMap(reply) || !isMap(reply.data)) throw new Violation('a reply is not an envelope')
        client.clock = Math.max(client.clock, reply.data.clock as number)
        client.current?.(reply.id, reply.data)
      }
    },
    start(count) {
      const { world } = cluster()
      const names = Array.from({ length: count }, (_, i) => `c${i + 1}`)
      for (const [i, name] of [...names, ...(world.weather.rivals ? RIVAL_CLIENTS : [])].entries()) {
        const publishes = i < world.weather.publishers
        const client: Client = { name, publishes, clock: 0, commonIds: 0, current: null }
        clients.set(client.name, client)
        world.schedule.after(world.random.between(0, 500), () => next(client))
      }
    },
    stop() {
      stopped = true
    },
    resume() {
      stopped = false
      for (const client of clients.values()) next(client)
    },
  }
}

function draw(cluster: Cluster, client: Client, number: number): Operation {
  const { world } = cluster
  const { name, publishes } = client
  const { random } = world
  const id = nextId(cluster, client, number)
  const begun = { id, client: name, invokedAt: world.schedule.now, answeredAt: 0, brokerLife: 0, seen: null }
  const unknown = { ...begun, result: 'unknown' as const, code: null }
  const channel = channelOf(world)
  const kind = publishes ? 0 : random.next()
  if (kind < 0.6) return { ...unknown, service: 'publish', data: { user: name, channel, message: id } }
  if (kind < 0.7)
    return {
      ...unknown,
      service: 'channel',
      data: { channel: random.chance(0.5) ? channel : random.pick(MORE_CHANNELS) },
    }
  if (kind < 0.8) return { ...unknown, service: 'login', data: { user: name } }
  if (kind < 0.9)
    return { ...unknown, service: 'message', data: { src: name, dst: `c${random.between(1, 5)}`, message: id } }
  if (kind < 0.95) return { ...unknown, service: 'channels', data: {}, seen: [] }
  return { ...unknown, ...drawMusic(Math.floor((kind - 0.95) * 1e6), name) }
}

/**
 * Publications like the first. Some go to other channels, and a few to channels that may never exist.
 * @param before how many operations there are so far
 */
function drawBatch(cluster: Cluster, client: Client, first: Operation, before: number): Operation[] {
  const { world } = cluster
  const { random } = world
  const ids = Array.from({ length: random.between(1, MOST_IN_BATCH) }, (_, i) =>
    i === 0 ? first.id : nextId(cluster, client, before + i + 1),
  )
  return ids.map((id) => {
    const kind = random.next()
    const channel = kind < 0.7 ? first.data.channel : kind < 0.97 ? channelOf(world) : random.pick(MORE_CHANNELS)
    return { ...first, id, batch: ids, data: { ...first.data, channel, message: id + random.pick(TEXTS) } }
  })
}

function channelOf({ random, weather, schedule }: Cluster['world']): string {
  const usual = random.pick(weather.batches ? FEW_CHANNELS : CHANNELS)
  return weather.topic === 0 ? usual : `topic-${Math.floor(schedule.now / weather.topic)}`
}

/**
 * All clients change the same few playlists.
 * @param choice the rest of an earlier random draw, so that no further one is needed
 */
function drawMusic(choice: number, user: string): Pick<Operation, 'service' | 'data'> {
  const service = MUSIC[choice % MUSIC.length]!
  const rest = Math.floor(choice / MUSIC.length)
  const track = CATALOGUE[rest % 3]!.id
  if (service === 'play') return { service, data: { user, track } }
  const list = { user: 'everybody', name: `list ${Math.floor(rest / 3) % 2}` }
  return { service, data: service === 'playlist.create' || service === 'playlist.delete' ? list : { ...list, track } }
}

function perform(cluster: Cluster, client: Client, batch: readonly Operation[], done: () => void): void {
  const { world, broker } = cluster
  const deadline = world.schedule.now + GIVE_UP_MS
  const open = new Map<unknown, Operation>(batch.map((operation) => [sentId(operation.id), operation]))
  let copies = 0
  const finish = (operation: Operation): void => {
    operation.answeredAt = world.schedule.now
    // The broker orders requests of different clients only within one run.
    if (operation.brokerLife !== broker.life) operation.brokerLife = -1
    open.delete(sentId(operation.id))
    if (open.size > 0) return
    client.current = null
    done()
  }
  const sendMessage = (operations: readonly Operation[]): void => {
    client.clock = tick(client.clock)
    const envelopes = operations.map(({ service, id, data: fields }) => {
      const data = { ...fields, clock: client.clock, timestamp: world.schedule.now }
      return { service, id: sentId(id), data }
    })
    const body = encode(envelopes.length === 1 ? envelopes[0] : envelopes)
    carry(world, client.name, 'broker', 'request', () => broker.request(client.name, body))
  }
  const send = (): void => {
    if (copies++ === 0 || batch[0]!.batch === undefined) sendMessage(batch)
    else for (const message of drawCopy(world.random, batch)) sendMessage(message)
  }
  const attempt = (): void => {
    if (client.current !== take) return
    if (world.schedule.now >= deadline) return open.forEach(finish)
    if (copies > 0) countFault(world, 'request retried')
    send()
    if (world.raging && world.random.chance(world.weather.doubledRequests)) {
      countFault(world, 'request doubled')
      send()
    }
    world.schedule.after(RETRY_MS, attempt)
  }
  const take = (id: unknown, data: Record<string, unknown>): void => {
    const operation = open.get(id)
    if (operation === undefined) return
    const { code } = data
    if (typeof code === 'string') {
      if (isRetriable(code as ErrorCode)) return
      operation.result = 'refused'
      operation.code = code
    } else if (operation.seen === null) operation.result = 'ok'
    else if (data.stale !== true) {
      operation.seen = data.channels as string[]
      operation.result = 'ok'
    }
    finish(operation)
  }
  client.current = take
  attempt()
}
