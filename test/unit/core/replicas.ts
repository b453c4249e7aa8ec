/** Real replicas whose messages and disks wait until the test lets them go on. */

import assert from 'node:assert/strict'
import { createReplica, type Options, type Replica, step } from '../../../src/core/replica.ts'
import { recover } from '../../../src/core/restart/recovery.ts'
import type { ClientRequest, Effect, Input } from '../../../src/core/types.ts'
import { makeCopied } from '../../../src/core/views/copy.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { type Instance, makeOrigin, type Rank, type ReplicaMessage } from '../../../src/protocol/replica.ts'
import { createApplication } from '../../../src/services/index.ts'
import { emptyFound } from '../../support/empty-disk.ts'
import { CLUSTER } from '../../support/identity.ts'

export const app = createApplication()

/** The most positions in one message to a server that copies. */
export const PIECE = 10

/** `files` has the lines of each public file, as Latin-1. */
export type Server = { rank: number; replica: Replica; files: Map<string, string[]>; effects: Effect[] }
export type Replicas = ReturnType<typeof startReplicas>

export const instanceOf = (rank: number): Instance => `instance-${rank}` as Instance

export const requestOf = (id: string, service: string, data: Data): ClientRequest => {
  return { replyTo: id, service, id, data, clock: 0, stamp: 0 }
}

/** Starts servers with the ranks 1, 2, 3 …, which have installed a view and have the channels `samba` and `forró`. */
export function startReplicas(count: number, options: Partial<Options> = {}) {
  const servers: Server[] = []
  const queue: { from: number; to: number; input: Input }[] = []
  /** The ranks whose disks finish nothing. */
  const heldDisks = new Set<number>()
  let now = 0
  const send = (from: number, to: number, message: ReplicaMessage): void => {
    if (to !== from) queue.push({ from, to, input: { type: 'message', message } })
  }
  const rankOf = (instance: Instance): number => servers.find(({ replica }) => replica.instance === instance)!.rank
  const carryOut = ({ rank, replica, files }: Server, effect: Effect): void => {
    if (effect.type === 'broadcast') for (const other of servers) send(rank, other.rank, effect.message)
    else if (effect.type === 'send') send(rank, rankOf(effect.to), effect.message)
    else if (effect.type === 'commit' || effect.type === 'checkpoint') {
      const type = effect.type === 'commit' ? 'committed' : 'checkpointed'
      queue.push({ from: rank, to: rank, input: { type, commitId: effect.commitId } })
    } else if (effect.type === 'write') {
      const lines = Buffer.from(effect.lines)
        .toString('latin1')
        .split(/(?<=\n)/)
      files.set(effect.log, [...(files.get(effect.log) ?? []), ...lines])
    } else if (effect.type === 'copy') {
      const to = Math.min(effect.upTo, effect.from + PIECE)
      const piece = { to, files: linesBetween(files, effect.from, to) }
      send(rank, rankOf(effect.to), makeCopied(replica, effect.from, piece, effect.view))
    } else if (effect.type === 'warn' || effect.type === 'stop') assert.fail(JSON.stringify(effect))
  }
  /** @returns the effects of this step */
  const feed = (rank: number, input: Input): Effect[] => {
    const server = servers[rank - 1]!
    const effects = step(server.replica, now, [input])
    server.effects.push(...effects)
    for (const effect of effects) carryOut(server, effect)
    return effects
  }
  /** Lets these servers, by default all, go on until nothing happens. The network is faster than the disks. */
  const settle = (...ranks: number[]): void => {
    const goesOn = (rank: number): boolean => ranks.length === 0 || ranks.includes(rank)
    for (;;) {
      const ready = queue.filter(({ from, to }) => goesOn(from) && goesOn(to) && !(from === to && heldDisks.has(to)))
      const next = ready.find(({ from, to }) => from !== to) ?? ready[0]
      if (next === undefined) return
      queue.splice(queue.indexOf(next), 1)
      feed(next.to, next.input)
    }
  }
  const pass = (ms: number, ...ranks: number[]): void => {
    now += ms
    for (const { rank } of servers) if (ranks.length === 0 || ranks.includes(rank)) feed(rank, { type: 'tick' })
    settle(...ranks)
  }
  const ask = (rank: number, ...requests: ClientRequest[]): Effect[] =>
    feed(rank, { type: 'requests', requests, time: now })
  const members = Array.from({ length: count }, (_, i) => {
    const rank = (i + 1) as Rank
    return { rank, origin: makeOrigin(rank, 1), instance: instanceOf(rank), endpoint: { peer: '' } }
  })
  const view = { number: 1, nonce: 'n', cluster: CLUSTER, quorum: (count >> 1) + 1, members }
  /** Starts a server with an empty disk. Those after the first `count` are no members, and copy. */
  const add = (options: Partial<Options>): Server => {
    const rank = servers.length + 1
    const { restored } = recover(app, emptyFound(app, 1000))
    const replica = createReplica(rank as Rank, instanceOf(rank), app, restored, options)
    queue.push({ from: rank, to: rank, input: { type: 'view', view } })
    servers.push({ rank, replica, files: new Map(), effects: [] })
    return servers.at(-1)!
  }
  for (const _ of members) add(options)
  for (let i = 0; i < 3; i++) pass(50)
  ask(1, ...['samba', 'forró'].map((channel) => requestOf(channel, 'channel', { channel })))
  settle()
  pass(200)
  for (const { replica, effects } of servers) {
    assert.equal(replica.position, 2)
    effects.length = 0
  }
  return { servers, add, ask, feed, settle, pass, heldDisks }
}

function linesBetween(files: Server['files'], from: number, to: number): [string, Uint8Array][] {
  return [...files].flatMap(([log, lines]): [string, Uint8Array][] => {
    const wanted = lines.filter((line) => JSON.parse(line).n > from && JSON.parse(line).n <= to)
    return wanted.length === 0 ? [] : [[log, Buffer.from(wanted.join(''), 'latin1')]]
  })
}
