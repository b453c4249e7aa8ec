/** Keys for a cluster with ACCESS=keys, made without the command. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { storeEntry } from '../../../src/platform/keys/client-keys.ts'
import { readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { formatKeyFile } from '../../../src/platform/keys/key-file.ts'
import { makePair } from '../../../src/platform/keys/pair.ts'
import { credentialsOfToken, makeKeyToken } from '../../../src/platform/keys/tokens.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NO_RIGHTS, type Rights } from '../../../src/protocol/rights.ts'

type Addresses = { keysDir: string; brokerUrls: readonly string[]; proxyOutUrls: readonly string[] }

/** @param rights null for all  @returns the path of the key file, which is in the keys' folder */
export function makeKey(cluster: Addresses, name: string, rights: Partial<Rights> | null, serves?: string): string {
  const { keysDir, brokerUrls, proxyOutUrls } = cluster
  const pair = makePair()
  const limits = rights !== null && { rights: { ...NO_RIGHTS, ...rights } }
  storeEntry(keysDir, { name, publicKey: pair.publicKey, worker: null, ...(serves && { serves }), ...limits })
  const credentials = { ...pair, serverKey: readClusterKey(keysDir).credentials.serverKey }
  const path = join(keysDir, `${name}.key`)
  writeFileSync(path, formatKeyFile(name, { broker: [...brokerUrls], proxy: [...proxyOutUrls], credentials }))
  return path
}

/** Like `keys add --http`. @returns the token */
export function makeToken({ keysDir }: Addresses, name: string, rights: Partial<Rights> | null): string {
  const token = makeKeyToken()
  const { publicKey } = credentialsOfToken(readClusterKey(keysDir), token)
  const limits = rights !== null && { rights: { ...NO_RIGHTS, ...rights } }
  storeEntry(keysDir, { name, publicKey, worker: null, http: true, ...limits })
  return token
}

/** Asks again while the cluster is unavailable. @returns the result, the error's data, or the refusal with its status */
export async function callOverHttp(
  gateway: string,
  token: string,
  method: string,
  params: Data,
  id?: string,
): Promise<Data> {
  for (;;) {
    const response = await fetch(`${gateway}/rpc`, {
      method: 'POST',
      headers: {
        'content-type': 'application/json',
        authorization: `Bearer ${token}`,
        ...(id && { 'idempotency-key': id }),
      },
      body: JSON.stringify({ jsonrpc: '2.0', id: 1, method, params }),
    })
    const body = (await response.json()) as { result?: Data; error: { data: Data } }
    if (!response.ok) return { status: response.status, ...body }
    if (body.result !== undefined || body.error.data.retriable !== true) return body.result ?? body.error.data
  }
}
