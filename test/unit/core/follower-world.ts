/** Followers on a simulated log that loses, doubles and delays appends, with disks that lose what was not fsynced. */

import assert from 'node:assert/strict'
import { createRandom, type Random } from '../../../sim/random.ts'
import { wholeLines } from '../../../src/core/log-engine/existing-lines.ts'
import { createFollower, firstCheckpoint, stepFollower } from '../../../src/core/log-engine/follower.ts'
import {
  type Follower,
  type FollowerCheckpoint,
  type FollowerEffect,
  type FollowerInput,
  type Roster,
  stateOf,
} from '../../../src/core/log-engine/state.ts'
import type { ParsedLine } from '../../../src/core/records/lines.ts'
import { rememberLines } from '../../../src/core/restart/remember.ts'
import { linesOf } from '../../../src/core/restart/tails.ts'
import type { Outcome } from '../../../src/core/types.ts'
import { createWindow } from '../../../src/core/writes/window.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { inCluster, makeCluster, NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import type { Rank } from '../../../src/protocol/replica.ts'
import type { Rights } from '../../../src/protocol/rights.ts'
import type { Application } from '../../../src/protocol/service.ts'
import { createApplication, withInternal } from '../../../src/services/index.ts'

type Files = Map<string, Buffer>
type Saved = { checkpoint: FollowerCheckpoint; files: Files }
type OnReply = (outcome: Outcome) => void

export const APP = withInternal(createApplication()) as Application
const OPTIONS = { requestTimeoutMs: 5000, quorum: 2, queueBytes: 4000 }
const TURN_MS = 100
const EMPTY = Buffer.alloc(0)

export const linesIn = (files: Files): ParsedLine[] =>
  [...files].flatMap(([log, bytes]) => [...linesOf(log, bytes)].map(({ line }) => line)).sort((a, b) => a.n - b.n)

export class World {
  readonly random: Random
  readonly keptBytes: number
  readonly entries: Buffer[] = []
  readonly servers: Server[]
  /** The ids that subscribers were told of. */
  readonly published: string[] = []
  appends: { record: Buffer; due: number }[] = []
  /** The offset of the oldest entry that can be read. */
  oldest = 1
  now = 0
  isStormy = false
  copies = 0
  /** The feature level rises only if this names the servers. */
  roster: Roster = { ranks: [], live: [] }

  readonly cluster: string

  constructor(seed: number, keptBytes: number, cluster = makeCluster('ours', NEWEST_LEVEL)) {
    this.cluster = cluster
    this.keptBytes = keptBytes
    this.random = createRandom(seed)
    this.servers = [1, 2, 3].map((rank) => new Server(this, rank))
  }

  /** Whether a fault happens. */
  strikes(probability: number): boolean {
    return this.isStormy && this.random.chance(probability)
  }

  run(ms = TURN_MS): void {
    for (const until = this.now + ms; this.now < until; this.now += TURN_MS) {
      this.entries.push(...this.appends.filter(({ due }) => due <= this.now).map(({ record }) => record))
      this.appends = this.appends.filter(({ due }) => due > this.now)
      for (const server of this.servers) server.turn()
    }
  }
}

export class Server {
  readonly #world: World
  readonly #rank: Rank
  follower!: Follower
  app = APP
  files: Files = new Map()
  saved: Saved
  /** Why the server has stopped itself. */
  stopped: string | null = null
  pausedUntil = 0
  /** The part of the files that the fold has reached. */
  #folded: Files = new Map()
  #saving: Saved | null = null
  /** The offset that the connection reads next. */
  #next: number | null = null

  constructor(world: World, rank: number, cluster = world.cluster) {
    this.#world = world
    this.#rank = rank as Rank
    this.saved = { checkpoint: firstCheckpoint(cluster), files: new Map() }
    this.restart()
  }

  get state(): string {
    return this.stopped ?? stateOf(this.follower)
  }

  restart(): void {
    const { app } = this
    const { checkpoint, files } = this.saved
    const found = {
      checkpoint,
      state: inCluster(app.create(), checkpoint.cluster),
      window: createWindow(4096),
      existingLines: new Map(),
    }
    for (const line of linesIn(files)) if (line.skipped === null) app.folds.get(line.log)?.apply?.(line, found.state)
    for (const [log, bytes] of this.files) {
      const durable = files.get(log) ?? EMPTY
      const held = wholeLines(log, bytes.subarray(durable.length))
      if (held.length > 0) found.existingLines.set(log, held)
      this.files.set(log, Buffer.concat([durable, held]))
      rememberLines(found.window, log, durable, checkpoint.position)
    }
    const { random, now, keptBytes } = this.#world
    const options = { ...OPTIONS, keptBytes }
    this.follower = createFollower({ app, rank: this.#rank, session: random.text(), options, now }, found)
    this.#folded = new Map(files)
    this.#saving = this.#next = this.stopped = null
  }

  cutPower(): void {
    for (const [log, bytes] of this.files) {
      const kept = this.#world.random.between(this.saved.files.get(log)?.length ?? 0, bytes.length)
      this.files.set(log, Buffer.from(bytes).fill(0, kept))
    }
    this.restart()
  }

  disconnect(): void {
    this.#next = null
    this.#step([{ type: 'disconnected' }])
  }

  ask(service: string, id: string, data: Data, replyTo: OnReply = () => {}, rights?: Rights, scope?: string): void {
    this.#step([
      {
        type: 'requests',
        time: this.#world.now,
        requests: [{ replyTo, service, id, data, clock: 0, stamp: 0, rights, scope }],
      },
    ])
  }

  turn(): void {
    const world = this.#world
    if (this.stopped !== null || world.now < this.pausedUntil) return
    if (this.follower.hasEnded) return this.#copy()
    const inputs: FollowerInput[] = [{ type: 'tick', time: world.now, roster: world.roster }]
    if (this.#saving !== null && !world.strikes(0.8)) {
      this.saved = this.#saving
      this.#saving = null
      inputs.push({ type: 'checkpointed', offset: this.saved.checkpoint.ledger.last.offset })
    }
    if (this.#next === null) {
      const lag = world.strikes(0.3) ? world.random.between(1, 9) : 0
      this.#next = Math.min(this.follower.ledger.last.cursor, world.entries.length) - lag
      inputs.push({ type: 'connected' })
    }
    this.#next = Math.max(this.#next, world.oldest)
    while (this.#next <= world.entries.length && !world.strikes(0.2)) {
      const offset = this.#next++
      inputs.push({ type: 'entry', entry: { offset, cursor: offset, bytes: world.entries[offset - 1]! } })
    }
    this.#step(inputs)
  }

  #copy(): void {
    const { saved } = this.#world.random.pick(this.#world.servers)
    if (saved.checkpoint.ledger.last.offset <= this.follower.ledger.last.offset) return
    this.#world.copies++
    this.saved = saved
    for (const [log, bytes] of saved.files)
      if (bytes.length > (this.files.get(log)?.length ?? 0)) this.files.set(log, bytes)
    this.restart()
  }

  #step(inputs: FollowerInput[]): void {
    for (const effect of stepFollower(this.follower, this.#world.now, inputs)) this.#carryOut(effect)
  }

  #carryOut(effect: FollowerEffect): void {
    const world = this.#world
    switch (effect.type) {
      case 'append':
        if (world.strikes(0.1)) return
        do
          world.appends.push({
            record: effect.record,
            due: world.now + (world.strikes(0.2) ? world.random.between(0, 15_000) : 0),
          })
        while (world.strikes(0.2))
        return
      case 'write': {
        const { log, lines, existingBytes: held } = effect
        this.#folded.set(log, Buffer.concat([this.#folded.get(log) ?? EMPTY, lines]))
        this.files.set(log, Buffer.concat([this.files.get(log) ?? EMPTY, lines.subarray(held)]))
        return
      }
      case 'checkpoint':
        assert.equal(this.#saving, null, 'one checkpoint at a time')
        this.#saving = { checkpoint: JSON.parse(JSON.stringify(effect.checkpoint)), files: new Map(this.#folded) }
        return
      case 'trim': {
        const holders = world.servers.filter(({ saved }) => saved.checkpoint.ledger.last.cursor >= effect.cursor)
        assert.ok(holders.length >= OPTIONS.quorum, 'L6: a majority has what is trimmed')
        world.oldest = Math.max(world.oldest, effect.cursor)
        return
      }
      case 'reply':
        if ('query' in effect.outcome)
          assert.equal(effect.position, linesIn(this.#folded).length, 'a query ends with the files')
        return (effect.replyTo as OnReply)(effect.outcome)
      case 'notify':
        world.published.push(effect.event.id)
        return
      case 'reconnect':
        this.#next = null
        return
      case 'stop':
        this.stopped = effect.why
    }
  }
}
