/**
 * What passes between listeners. A standby *follows* the active one on a connection on which that repeats a proof of
 * its term, and meanwhile passes its own clients' bytes to it, unopened. It passes on no new client without such a
 * connection, so two standbys never send a client in a circle.
 */

import { createHmac } from 'node:crypto'
import { connect, Socket } from 'node:net'
import { onAbort } from '../../platform/base/waiting.ts'
import { isSameSecret } from '../../platform/keys/tokens.ts'
import { mayConnect } from '../../platform/net/descriptors.ts'
import { isFormerAddress } from '../../platform/net/former-addresses.ts'
import { sharedLookup } from '../../platform/net/names.ts'
import { meet, ownCluster } from '../../platform/net/own-cluster.ts'
import { isFounded } from '../../protocol/belonging.ts'
import { pastOf } from '../../protocol/restored.ts'
import { addressOf } from './origins.ts'
import type { Term } from './term.ts'

const BEAT_MS = 150
/** A standby challenges a listener that is silent for this long. If that one lives, the challenge costs two events. */
const SILENCE_MS = 500

/** `address` is `host:port`. So is `health`, its health port, which `follow` adds if the listener tells it. */
export type Active = { term: number; name: string; address: string; health?: string }

const signed = (secret: Buffer, text: string): string => createHmac('sha256', secret).update(text).digest('base64url')

/** What a standby sends first. */
export const greetingOf = (secret: Buffer): Buffer => Buffer.from(`standby ${signed(secret, 'standby')}`)

/** What it sends before the bytes of a client of the management API. It begins like the greeting, and is as long. */
export const httpPrefixOf = (secret: Buffer): Buffer => Buffer.from(`standby ${signed(secret, 'management')}`)

/** Any client with all rights can get a term. Without the secret, it gets none of the standbys' clients. */
const proofOf = (secret: Buffer, term: number): string => `${signed(secret, `term ${term}`)}\n`

function connectTo(address: string): Socket {
  if (isFormerAddress(address)) return new Socket().destroy()
  const colon = address.lastIndexOf(':')
  const port = Number(address.slice(colon + 1))
  // Any client with all rights can have stored the address. No connection to port 0 succeeds.
  const isPort = Number.isInteger(port) && port > 0 && port < 65_536
  const host = address.slice(0, colon)
  return connect({ host, port: isPort ? port : 0, noDelay: true, lookup: sharedLookup }).on('error', () => {})
}

/** The active listener's side of the connection. It ends with the term. */
export function acceptStandby(socket: Socket, term: Term, secret: Buffer, healthPort: number): void {
  const proof = `${proofOf(secret, term.n)}health ${healthPort}\ncluster ${ownCluster()}\n`
  // A listener that is cut off falls silent, so that another may try.
  const beat = (): unknown => term.isCutOff || socket.writableNeedDrain || socket.write(proof)
  const timer = setInterval(beat, BEAT_MS)
  const forget = onAbort(term.ended, () => socket.destroy())
  socket.resume().once('close', () => {
    clearInterval(timer)
    forget()
  })
  beat()
}

/**
 * The standby's side of the connection. It stays open during a silence, because a listener that is merely busy would
 * need several ticks of its event loop to answer on a new one.
 */
export class Following {
  readonly socket: Socket
  /** When the active listener has last proved its term; null if it never has. */
  heardAt: number | null = null
  readonly #onChange: (isHeard: boolean) => void
  #state: 'new' | 'heard' | 'silent' = 'new'
  #onSilence = (): void => {}

  /** @param signal closes the connection */
  constructor(active: Active, secret: Buffer, signal: AbortSignal, onChange: (isHeard: boolean) => void) {
    this.#onChange = onChange
    this.socket = connectTo(active.address)
    const checkSilence = (): void => {
      if (this.heardAt === null || performance.now() - this.heardAt >= SILENCE_MS / 2) this.#become('silent')
    }
    // After a pause of this process, the timer comes before the beats that have arrived meanwhile.
    const timer = setTimeout(() => setImmediate(checkSilence), SILENCE_MS)
    const forget = onAbort(signal, () => this.close())
    const proof = proofOf(secret, active.term)
    let first = ''
    this.socket.write(greetingOf(secret))
    this.socket.on('data', (chunk: Buffer) => {
      if (first.length < 2 * proof.length) {
        first += chunk.toString('latin1')
        const port = /\nhealth (\d+)\n/.exec(first)?.[1]
        if (port !== undefined) active.health = active.address.replace(/\d+$/, port)
        if (first.length < proof.length) return
        if (!isSameSecret(first.slice(0, proof.length), proof) || isForeign(active, first)) this.close()
      }
      if (this.socket.destroyed) return
      this.heardAt = performance.now()
      timer.refresh()
      this.#become('heard')
    })
    this.socket.once('close', () => {
      clearTimeout(timer)
      forget()
      this.#become('silent')
    })
  }

  /** Resolves when the active listener is silent or gone. */
  async silence(): Promise<void> {
    if (this.#state !== 'silent') await new Promise<void>((resolve) => (this.#onSilence = resolve))
  }

  close(): void {
    this.socket.destroy()
    this.#become('silent')
  }

  #become(state: 'heard' | 'silent'): void {
    if (state === this.#state) return
    this.#state = state
    if (this.heardAt !== null) this.#onChange(state === 'heard')
    if (state === 'silent') this.#onSilence()
  }
}

/** A restored cluster remembers the listener of its origin, which has the same secret and may still have that term. */
function isForeign({ term, address }: Active, said: string): boolean {
  const cluster = /\ncluster ([\w-]+)\n/.exec(said)?.[1] ?? ''
  if (isFounded(cluster)) return meet({ cluster, port: 'clients', address }) !== null
  // That listener may not know its cluster. But a term is a position, so it shows whether it came with the backup.
  return term <= pastOf(ownCluster()).position
}

/** The clients that a standby has passed on. */
export class Relays {
  /** Each with the term of the listener that it has reached. */
  readonly #all = new Map<Socket, number>()
  /** The lines of origins.ts for the present clients, and the connection that takes them. */
  readonly #origins = new Set<string>()
  #following: Socket | null = null

  get size(): number {
    return this.#all.size
  }

  add(client: Socket, { term, address }: Active, prefix?: Buffer): void {
    if (!mayConnect('clients')) return void client.destroy()
    const upstream = connectTo(address)
    // For a host name, the descriptor is taken only after this event.
    upstream.once('lookup', () => mayConnect('clients') || upstream.destroy())
    this.#all.set(upstream, term)
    if (prefix !== undefined) upstream.write(prefix)
    else upstream.once('connect', () => this.#addOrigin(client, upstream))
    client.pipe(upstream).pipe(client)
    // What one side has sent before it closed still reaches the other.
    client.once('close', () => upstream.resume().destroySoon())
    upstream.once('close', () => {
      this.#all.delete(upstream)
      client.resume().destroySoon()
    })
  }

  tellOrigins(following: Socket): void {
    if (following === this.#following) return
    this.#following = following
    for (const line of this.#origins) following.write(line)
  }

  #addOrigin(client: Socket, upstream: Socket): void {
    const own = addressOf(upstream.localAddress, upstream.localPort)
    const line = `${own} ${addressOf(client.remoteAddress, client.remotePort)}\n`
    this.#origins.add(line)
    this.#following?.write(line)
    upstream.once('close', () => {
      this.#origins.delete(line)
      this.#following?.write(`${own}\n`)
    })
  }

  /** A listener that is paused or cut off cannot close its connections when its term has ended. */
  keepOnly(term: number | null): void {
    for (const [upstream, its] of this.#all) if (its !== term) upstream.destroy()
  }
}
