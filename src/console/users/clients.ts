/** The clients with which the console makes the calls of limited users. The servers apply each user's permissions. */
import type { ServerResponse } from 'node:http'
import type { Client } from '../../client/client.ts'

/** A client is closed when no request has used it for this long. */
const IDLE_MS = 30_000

export type UserClients = {
  /** The client lasts at least as long as this response. */
  of(user: string, response: ServerResponse): Client
  /** See `Client.close`. */
  close(graceMs: number): Promise<unknown>
}

export function createUserClients(connectAs: (user: string) => Client): UserClients {
  const held = new Map<string, { client: Client; responses: number; timer: NodeJS.Timeout }>()
  const closeIfIdle = (user: string): void => {
    const { client, responses } = held.get(user)!
    if (responses > 0) return
    held.delete(user)
    void client.close(0)
  }
  return {
    of(user, response) {
      if (!held.has(user))
        held.set(user, { client: connectAs(user), responses: 0, timer: setTimeout(closeIfIdle, IDLE_MS, user).unref() })
      const one = held.get(user)!
      if (response.destroyed) return one.client
      one.responses++
      response.once('close', () => {
        if (--one.responses === 0) one.timer.refresh()
      })
      return one.client
    },
    close: (graceMs) => Promise.all([...held.values()].map(({ client }) => client.close(graceMs))),
  }
}
