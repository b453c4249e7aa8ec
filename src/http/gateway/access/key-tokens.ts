/**
 * Admits the bearer tokens of `keys add --http`. The gateway connects to the brokers with each token's own key, so they
 * and the servers check its calls as they do all others. Only streams are checked here, because they share their feeds.
 */

import type { ServerResponse } from 'node:http'
import type { FastifyRequest } from 'fastify'
import { CallError, type Client } from '../../../client/client.ts'
import type { ClientKey } from '../../../platform/keys/client-keys.ts'
import type { KeyList } from '../../../platform/keys/list.ts'
import type { Credentials } from '../../../platform/keys/pair.ts'
import { credentialsOfToken } from '../../../platform/keys/tokens.ts'
import { auditRefusal } from '../../../platform/logger/audit.ts'
import type { RoleContext } from '../../../platform/process/role.ts'
import type { Refusal } from '../../../protocol/errors.ts'
import { noRight, refuseLacking } from '../../../protocol/rights.ts'
import { HttpError } from '../http-error.ts'

const DEADLINE_MS = 5000

export type KeyTokens = {
  /** @returns the client that makes the request's calls @throws {HttpError} */
  admit(token: string, request: FastifyRequest, response: ServerResponse): Promise<Client>
  /** See `Client.close`. */
  close(graceMs: number): Promise<unknown>
}

type Holder = { client: Client; streams: Set<ServerResponse> }

export function createKeyTokens(
  { clusterKey, audit }: Pick<RoleContext, 'clusterKey' | 'audit'>,
  list: KeyList,
  connectWith: (credentials: Credentials) => Client,
): KeyTokens {
  /** By public key. */
  const holders = new Map<string, Holder>()
  list.onChange(({ publicKey }, change) => {
    const holder = holders.get(publicKey.toString('hex'))
    // A reader that still has the right connects again, and goes on at its position.
    for (const response of holder?.streams ?? []) response.destroy()
    if (change !== 'removed') return
    void holder?.client.close(0)
    holders.delete(publicKey.toString('hex'))
  })
  return {
    async admit(token, request, response) {
      const credentials = credentialsOfToken(clusterKey, token)
      const key = list.find(credentials.publicKey)
      if (key === null) {
        audit('token_refused', 'refused the token of a key over HTTP', { address: request.ip })
        throw new HttpError(401, 'the key of this token is unknown or was removed')
      }
      const route = request.routeOptions.url
      const refuse = (refusal: Refusal): never => {
        auditRefusal(audit, key.name, String(route), refusal)
        throw new HttpError(403, refusal.description, refusal.reason)
      }
      if (route !== '/rpc' && route !== '/events')
        refuse(noRight(`the token of key ${key.name} opens only /rpc and /events`))
      const hex = key.publicKey.toString('hex')
      if (!holders.has(hex)) holders.set(hex, { client: connectWith(credentials), streams: new Set() })
      const { client, streams } = holders.get(hex)!
      if (route === '/rpc') return client
      streams.add(response)
      response.once('close', () => streams.delete(response))
      const refusal = await checkStream(key, client, request.query as Record<string, unknown>)
      return refusal === null ? client : refuse(refusal)
    },
    close: (graceMs) => Promise.all([...holders.values()].map(({ client }) => client.close(graceMs))),
  }
}

/** Only the servers know which channel a spelling stands for. @throws {HttpError} if they refuse the client */
export async function requireReading(client: Client, channel: string): Promise<void> {
  await client.call('history', { channel, limit: 1 }, { deadlineMs: DEADLINE_MS }).catch((error: unknown) => {
    if (!(error instanceof CallError)) throw error
    if (error.code === 'unauthorised') throw new HttpError(403, error.description, error.reason)
    if (error.retriable) throw new HttpError(503, error.description, error.reason)
  })
}

/** A wrong query passes, because the route refuses it. @throws {HttpError} if the servers refuse */
async function checkStream(
  { name, rights }: ClientKey,
  client: Client,
  query: Record<string, unknown>,
): Promise<Refusal | null> {
  if (rights === undefined) return null
  const { channel, user } = query
  if (user !== undefined) return noRight(`key ${name} is limited, and direct messages need all rights`)
  if (typeof channel !== 'string') return null
  await requireReading(client, channel)
  // The gateway may have heard of a change before that broker has.
  return refuseLacking({ key: name, rights }, { read: [channel] })
}
