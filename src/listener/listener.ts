/** Gets a term, serves AMQP connections until that term ends, and then asks for the next. */
import type { Duplex } from 'node:stream'
import type { Requests } from '../client/requests.ts'
import { isDoneWithin } from '../platform/base/done-within.ts'
import { aborted, endedBy, pause } from '../platform/base/waiting.ts'
import type { Complain } from '../platform/logger/complaints.ts'
import { Connection } from './connection.ts'
import type { Admit } from './handshake.ts'
import { LISTENER_LIMITS } from './limits.ts'
import { Term } from './term.ts'
import { Vhost } from './vhost.ts'
import { Refusal } from './wire/refusal.ts'

/** The pause between two requests for a term, ms. */
const ASK_MS = 250
/** How long a listener that stops waits for the publishes and acks that it has read, ms. */
const LAST_WRITES_MS = 2000

export type ListenerOptions = {
  /** That of a client whose key has all rights. */
  call: Requests['call']
  /** It stays the same when the listener restarts. */
  name: string
  admit: Admit
  complain: Complain
  /** Called with the term when the listener begins to serve, and with null when it ends. */
  onTerm(term: number | null): void
}

export type Listener = {
  /** Serves a client, or closes its socket if the listener is not active. */
  accept(socket: Duplex): void
  /** Closes all connections, and gives up the term. */
  stop(): Promise<void>
}

export function startListener({ call, name, admit, complain, onTerm }: ListenerOptions): Listener {
  const stopping = new AbortController()
  const connections = new Set<Connection>()
  let active: Vhost | null = null

  const serve = async (term: Term): Promise<void> => {
    const vhost = new Vhost(term, name, complain)
    const over = endedBy(term.ended, stopping.signal)
    try {
      await Promise.race([vhost.load(), aborted(over.signal)])
      if (over.signal.aborted) return
      active = vhost
      onTerm(term.n)
      await aborted(over.signal)
      active = null
      onTerm(null)
      const why = stopping.signal.aborted ? 'the listener stops' : 'another listener has taken over'
      vhost.keepQueues()
      const closed = [...connections].map((connection) => connection.close(new Refusal('CONNECTION_FORCED', why)))
      await isDoneWithin(Promise.all(closed), LAST_WRITES_MS)
    } finally {
      over.abort()
      vhost.close()
      await term.release()
    }
  }
  const run = async (): Promise<void> => {
    const { signal } = stopping
    while (!signal.aborted) {
      try {
        const { held, term } = await call('listener.hold', { name }, { deadlineMs: Infinity, signal })
        if (held === true) await serve(new Term(call, term as number))
      } catch (error) {
        if (!signal.aborted) complain('the listener cannot become active', { why: (error as Error).message })
      }
      await pause(ASK_MS, signal)
    }
  }
  const running = run()
  return {
    accept(socket) {
      if (connections.size >= LISTENER_LIMITS.connections)
        complain(`refused a connection: the listener takes at most ${LISTENER_LIMITS.connections}`)
      if (active === null || connections.size >= LISTENER_LIMITS.connections) return void socket.destroy()
      const connection = new Connection(socket, active, admit)
      connections.add(connection)
      void connection.ended.then(() => connections.delete(connection))
    },
    async stop() {
      stopping.abort()
      await running
      await Promise.all([...connections].map(({ ended }) => ended))
    },
  }
}
