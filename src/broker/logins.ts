/**
 * The logins of the broker's connections. Only the servers know the users, and they check a login again with each of
 * its requests. The broker asks them at the handshake and then every second, because it serves RPC workers itself.
 *
 * Each login gets a key that nobody can prove to have, so that the rest of the broker treats it like a client's key.
 */
import { createHmac, randomBytes } from 'node:crypto'
import { writeCaller } from '../protocol/caller.ts'
import type { Data } from '../protocol/envelope.ts'
import { type Caller, callerNameOf, NO_RIGHTS } from '../protocol/rights.ts'

export type FramedCaller = Caller & { frame: Buffer }

type Known = {
  key: Buffer
  /** Its `rights` are null if the user has all. The broker lets any other user call no RPC worker. */
  caller: FramedCaller
  asking: Promise<boolean> | null
  connections: number
  usedAt: number
}

/** A login is kept for so long after its last connection, whose requests may still be waiting. */
const KEEP_MS = 30_000
/** Further handshakes fail, and their clients try again. */
const MAX_ASKING = 256

export class Logins {
  readonly #ask: (key: Buffer) => Promise<Data>
  readonly #secret = randomBytes(32)
  readonly #known = new Map<string, Known>()
  readonly #onEnded: ((key: Buffer) => void)[] = []
  #asking = 0

  /** @param ask sends `key:rights` for a login to the servers, and gives the data of the reply or refusal */
  constructor(ask: (key: Buffer) => Promise<Data>) {
    this.#ask = ask
  }

  /** As `Gate.logIn`. */
  async logIn(user: string, password: string | null): Promise<Buffer | null> {
    const key = createHmac('sha256', this.#secret)
      .update(JSON.stringify([user, password]))
      .digest()
    const id = key.toString('latin1')
    if (!this.#known.has(id)) {
      if (this.#asking >= MAX_ASKING) throw new Error('too many logins are being checked')
      const caller = { key: callerNameOf(user), rights: NO_RIGHTS, login: { user, password } }
      const framed = { ...caller, frame: writeCaller(caller) }
      this.#known.set(id, { key, caller: framed, asking: null, connections: 0, usedAt: 0 })
    }
    const known = this.#known.get(id)!
    known.usedAt = performance.now()
    return (await this.#check(known)) ? key : null
  }

  find(key: Buffer): FramedCaller | undefined {
    return this.#known.size === 0 ? undefined : this.#known.get(key.toString('latin1'))?.caller
  }

  /** Call this when a connection opens or ends. */
  count(key: Buffer | null, change: 1 | -1): void {
    const known = key === null ? undefined : this.#known.get(key.toString('latin1'))
    if (known === undefined) return
    known.connections = Math.max(0, known.connections + change)
    known.usedAt = performance.now()
  }

  /** Registers a function that ends the connections of a login that is no longer right, or has lost rights. */
  onEnded(disconnect: (key: Buffer) => void): void {
    this.#onEnded.push(disconnect)
  }

  /** Call this every second. */
  review(): void {
    for (const [id, known] of this.#known)
      if (known.connections > 0) this.#check(known).catch(() => {})
      else if (known.asking === null && performance.now() - known.usedAt > KEEP_MS) this.#known.delete(id)
  }

  /** @returns whether the login is right  @throws if no server can tell */
  #check(known: Known): Promise<boolean> {
    known.asking ??= this.#askServers(known)
    return known.asking
  }

  async #askServers(known: Known): Promise<boolean> {
    this.#asking++
    const reply = await this.#ask(known.key)
    this.#asking--
    known.asking = null
    const isWrong = reply.reason === 'wrong_password'
    if (reply.status === 'erro' && !isWrong) throw new Error('no server can check its login now')
    const hadAll = known.caller.rights === null
    known.caller = { ...known.caller, rights: reply.rights === null ? null : NO_RIGHTS }
    if (isWrong) this.#known.delete(known.key.toString('latin1'))
    if (isWrong || (hadAll && reply.rights !== null)) for (const disconnect of this.#onEnded) disconnect(known.key)
    return !isWrong
  }
}
