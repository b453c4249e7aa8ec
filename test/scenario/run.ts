/**
 * Runs a scenario: a text of commands, each followed by `----` and what happens. The replicas are the real ones, on a
 * network that delivers everything at once and disks that are instantly durable, so that a person can follow.
 *
 * Commands: `start N` · `start N, S with another service` · `request S service {json} as id` · `view N: 1 2 …` (as ref would issue it) · `down S` · `up S` ·
 * `hold A>B` (its messages wait; A may be `ref`) · `release A>B` · `stall S` (its fsyncs do not end) · `stall checkpoints of S` ·
 * `resume S` · `wait ms` · `files` · `power cut` (all servers start again from their journals) ·
 * `purge S` (its storage asks for a checkpoint) · `resume checkpoints of S`
 */

import { makeGroup, readSegment } from '../../src/core/records/journal.ts'
import { createReplica, type Replica, step } from '../../src/core/replica.ts'
import { recover } from '../../src/core/restart/recovery.ts'
import type { Effect, Input, Outcome } from '../../src/core/types.ts'
import { makeCopied } from '../../src/core/views/copy.ts'
import type { Module } from '../../src/protocol/plugin.ts'
import {
  type Instance,
  type Member,
  makeOrigin,
  type Rank,
  type ReplicaMessage,
  type View,
} from '../../src/protocol/replica.ts'
import { createApplication, NO_HOST } from '../../src/services/index.ts'
import type { Kit } from '../../src/services/kit.ts'
import { emptyFound } from '../support/empty-disk.ts'
import { CLUSTER } from '../support/identity.ts'

/** `journal`: all that it committed, a group for each time. `durable`: what is left of that after its last checkpoint. */
type Server = {
  rank: number
  replica: Replica | null
  files: Map<string, string>
  journal: Uint8Array[][]
  durable: { position: number; groups: Uint8Array[][] }
}
type Sent = { from: number; to: number; message: ReplicaMessage }

/** Runs all commands; returns the scenario with what really happened. */
export function runScenario(text: string): string {
  const world = createWorld()
  const out: string[] = []
  for (const block of text.trimEnd().split(/\n\n(?=[a-z#])/)) {
    const [commands] = block.split('\n----')
    out.push(commands!)
    for (const line of commands!.split('\n')) if (!line.startsWith('#')) world.run(line.trim())
    const happened = world.take()
    if (commands!.split('\n').some((line) => !line.startsWith('#'))) out.push('----', ...happened)
    out.push('')
  }
  return `${out.join('\n').trimEnd()}\n`
}

/** A writing service that those without it would not know how to apply. */
const OTHER_SERVICE: Module = {
  file: 'vote.mjs',
  sha256: 'c0ffee0123456789',
  exports: {
    plugin: ({ z, writeService }: Kit) => ({
      services: [
        writeService({
          name: 'vote',
          summary: 'Votes.',
          schema: z.object({}),
          ack: 'ordered',
          log: 'votes',
          prepare: () => ({ body: {} }),
          success: { status: 'OK' },
        }),
      ],
    }),
  },
}

/** @param overtake what somebody else says just before a message arrives, in its sender's name; null for nothing */
export function createWorld(overtake: (message: ReplicaMessage) => ReplicaMessage | null = () => null) {
  const servers = new Map<number, Server>()
  const held = new Map<string, Sent[]>()
  const stalled = new Map<number, Input[]>()
  const stalledCheckpoints = new Map<number, Input[]>()
  const queue: Sent[] = []
  let happened: string[] = []
  let now = 0
  let view: View | null = null

  const feed = (server: Server, input: Input): void => {
    if (server.replica === null) return
    for (const effect of step(server.replica, now, [input])) carryOut(server, effect)
  }
  const send = (from: Server, to: number, message: ReplicaMessage): void => {
    const link = `${from.rank}>${to}`
    const forged = overtake(message)
    for (const one of forged === null ? [message] : [forged, message]) {
      const sent = { from: from.rank, to, message: one }
      if (held.has(link)) held.get(link)!.push(sent)
      else queue.push(sent)
    }
  }
  const carryOut = (server: Server, effect: Effect): void => {
    const { rank } = server
    if (effect.type === 'broadcast') for (const to of servers.keys()) if (to !== rank) send(server, to, effect.message)
    if (effect.type === 'send') {
      const to = [...servers.values()].find((one) => one.replica?.instance === effect.to)
      if (to !== undefined) send(server, to.rank, effect.message)
    }
    if (effect.type === 'commit') {
      server.journal.push(effect.records)
      server.durable.groups.push(effect.records)
      const committed: Input = { type: 'committed', commitId: effect.commitId }
      if (stalled.has(rank)) stalled.get(rank)!.push(committed)
      else feed(server, committed)
    }
    if (effect.type === 'checkpoint') {
      server.durable = { position: effect.checkpoint.position, groups: [effect.carry] }
      const checkpointed: Input = { type: 'checkpointed', commitId: effect.commitId }
      if (stalledCheckpoints.has(rank)) stalledCheckpoints.get(rank)!.push(checkpointed)
      else feed(server, checkpointed)
    }
    if (effect.type === 'write')
      server.files.set(effect.log, (server.files.get(effect.log) ?? '') + Buffer.from(effect.lines))
    if (effect.type === 'reply') happened.push(`server ${rank} answers ${effect.replyTo}: ${show(effect.outcome)}`)
    if (effect.type === 'log' && /view/.test(effect.text)) {
      const { view: number, members } = effect.fields
      happened.push(`server ${rank}: ${effect.text} ${number}, members ${(members as number[]).join(' ')}`)
    }
    if (effect.type === 'copy') giveCopy(server, effect)
    if (effect.type === 'stop') {
      happened.push(`server ${rank} stops: ${effect.why}`)
      server.replica = null
    }
  }
  const giveCopy = (server: Server, { to, from, upTo, view: number }: Extract<Effect, { type: 'copy' }>): void => {
    const taker = [...servers.values()].find((one) => one.replica?.instance === to)
    if (taker === undefined) return
    const isWanted = (line: string): boolean =>
      Number.parseInt(line.slice(5), 10) > from && Number.parseInt(line.slice(5), 10) <= upTo
    const files = [...server.files].map(([log, text]): [string, Uint8Array] => [
      log,
      Buffer.from(
        text
          .split('\n')
          .filter(isWanted)
          .map((line) => `${line}\n`)
          .join(''),
      ),
    ])
    const given = files.filter(([, lines]) => lines.length > 0)
    send(server, taker.rank, makeCopied(server.replica!, from, { to: upTo, files: given }, number))
  }
  const deliver = (): void => {
    for (let count = 0; queue.length > 0 && count < 10_000; count++) {
      const { to, message } = queue.shift()!
      const server = servers.get(to)
      if (server !== undefined) feed(server, { type: 'message', message })
    }
  }
  const pass = (ms: number): void => {
    for (const end = now + ms; now < end;) {
      now += 50
      for (const server of servers.values()) feed(server, { type: 'tick' })
      deliver()
    }
  }
  const start = (rank: number, modules: Module[] = [], groups: Uint8Array[][] = []): Server => {
    const app = createApplication(NO_HOST, modules)
    const { records } = readSegment(Buffer.concat(groups.map((group, index) => makeGroup(group, index + 1, 1))), 1)
    const { restored } = recover(app, { ...emptyFound(app, 1000), journal: records })
    const replica = createReplica(rank as Rank, `instance-${rank}` as Instance, app, restored)
    return { rank, replica, files: new Map(), journal: [...groups], durable: { position: 0, groups } }
  }
  const cutPower = (): void => {
    view = null
    for (const { rank, durable } of servers.values()) {
      if (durable.position > 0) throw new Error('a scenario cannot start a server from a checkpoint with lines')
      servers.set(rank, start(rank, [], durable.groups))
      const { installed, position } = servers.get(rank)!.replica!
      happened.push(`server ${rank} starts at position ${position}, and has installed view ${installed?.view.number}`)
    }
  }
  const issue = (number: number, ranks: number[]): void => {
    const before = view
    const members = ranks.map((rank): Member => {
      const kept = before?.members.find((member) => member.rank === rank)
      const fresh = {
        rank: rank as Rank,
        origin: makeOrigin(rank as Rank, number),
        instance: `instance-${rank}` as Instance,
      }
      return kept ?? { ...fresh, endpoint: { peer: '' } }
    })
    view = { number, nonce: `n${number}`, cluster: CLUSTER, quorum: Math.floor(servers.size / 2) + 1, members }
    for (const server of servers.values()) if (!held.has(`ref>${server.rank}`)) feed(server, { type: 'view', view })
  }
  const commands: [RegExp, (...parts: string[]) => void][] = [
    [
      /^start (\d+)(?:, (\d+) with another service)?$/,
      (count, other) => {
        for (let rank = 1; rank <= Number(count); rank++)
          servers.set(rank, start(rank, rank === Number(other) ? [OTHER_SERVICE] : []))
        issue(1, [...servers.keys()])
      },
    ],
    [
      /^request (\d+) ([\w]+) (\{.*\}) as (\S+)$/,
      (rank, service, json, id) => {
        const request = { replyTo: id, service: service!, id: id!, data: JSON.parse(json!), clock: 0, stamp: 0 }
        feed(servers.get(Number(rank))!, { type: 'requests', requests: [request], time: now })
      },
    ],
    [/^view (\d+): ([\d ]+)$/, (number, ranks) => issue(Number(number), ranks!.split(' ').map(Number))],
    [
      /^down (\d+)$/,
      (rank) => {
        servers.get(Number(rank))!.replica = null
      },
    ],
    [/^hold ((?:\d+|ref)>\d+)$/, (link) => held.set(link!, [])],
    [
      /^release (\d+>\d+)$/,
      (link) => {
        queue.push(...(held.get(link!) ?? []))
        held.delete(link!)
      },
    ],
    [/^power cut$/, cutPower],
    [/^purge (\d+)$/, (rank) => feed(servers.get(Number(rank))!, { type: 'purge' })],
    [/^stall (\d+)$/, (rank) => stalled.set(Number(rank), [])],
    [/^stall checkpoints of (\d+)$/, (rank) => stalledCheckpoints.set(Number(rank), [])],
    [
      /^resume (\d+)$/,
      (rank) => {
        const inputs = [stalled, stalledCheckpoints].flatMap((waiting) => waiting.get(Number(rank)) ?? [])
        stalled.delete(Number(rank))
        stalledCheckpoints.delete(Number(rank))
        for (const input of inputs) feed(servers.get(Number(rank))!, input)
      },
    ],
    [
      /^resume checkpoints of (\d+)$/,
      (rank) => {
        const inputs = stalledCheckpoints.get(Number(rank)) ?? []
        stalledCheckpoints.delete(Number(rank))
        for (const input of inputs) feed(servers.get(Number(rank))!, input)
      },
    ],
    [/^wait (\d+)$/, (ms) => pass(Number(ms))],
    [
      /^files$/,
      () => {
        for (const { rank, files } of servers.values()) {
          const lines = [...files].flatMap(([log, text]) =>
            text
              .trimEnd()
              .split('\n')
              .map((line) => ({ log, line })),
          )
          lines.sort((a, b) => Number.parseInt(a.line.slice(5), 10) - Number.parseInt(b.line.slice(5), 10))
          for (const { log, line } of lines) {
            const { n, origin, id, skipped } = JSON.parse(line)
            happened.push(
              `server ${rank}: ${n} ${id} of ${origin} in ${log}${skipped === undefined ? '' : ` (${skipped})`}`,
            )
          }
        }
      },
    ],
  ]
  return {
    servers,
    /** Tells a server what did not happen. */
    tell(rank: number, input: Input): void {
      feed(servers.get(rank)!, input)
      deliver()
    },
    run(line: string): void {
      const found = commands.find(([pattern]) => pattern.test(line))
      if (found === undefined) throw new Error(`no such command: ${line}`)
      found[1](...found[0].exec(line)!.slice(1))
      deliver()
    },
    take(): string[] {
      const lines = happened
      happened = []
      return lines
    },
  }
}

function show(outcome: Outcome): string {
  if ('refusal' in outcome) return `${outcome.refusal.code}, ${outcome.refusal.description}`
  if ('query' in outcome) return `a page of ${outcome.query.log}`
  return JSON.stringify(outcome.data) + (outcome.stale ? ' (stale)' : '')
}
