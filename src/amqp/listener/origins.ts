/**
 * The addresses of the clients that standbys pass on. On the connection on which it follows, a standby writes the line
 * `OWN CLIENT` for each of them, and `OWN` when that one has gone. `OWN` is the address that the active listener sees.
 */
import type { Readable } from 'node:stream'
import { LISTENER_LIMITS } from './limits.ts'

const LINE_LENGTH = 200

/** Empty for a socket that has closed. */
export function addressOf(host: string | undefined, port: number | undefined): string {
  const plain = host?.replace(/^::ffff:/, '')
  return plain === undefined ? '' : `${plain.includes(':') ? `[${plain}]` : plain}:${port}`
}

export class Origins {
  readonly #standbys = new Set<Map<string, string>>()

  /** @returns the client's own address if a standby has told it, or else the given one */
  of(peer: string): string {
    for (const clients of this.#standbys) if (clients.has(peer)) return clients.get(peer)!
    return peer
  }

  read(standby: Readable): void {
    const clients = new Map<string, string>()
    let rest = ''
    this.#standbys.add(clients)
    standby.once('close', () => this.#standbys.delete(clients))
    standby.on('data', (chunk: Buffer) => {
      const lines = (rest + chunk.toString('latin1')).split('\n')
      rest = lines.pop()!.slice(0, LINE_LENGTH)
      for (const line of lines) {
        const [own = '', client] = line.slice(0, LINE_LENGTH).split(' ')
        if (!client) clients.delete(own)
        else if (clients.size < LISTENER_LIMITS.connections) clients.set(own, client)
      }
    })
  }
}
