/** Keys for a cluster with ACCESS=keys, made without the command. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { storeClientKey } from '../../src/platform/keys/client-keys.ts'
import { readClusterKey } from '../../src/platform/keys/cluster-key.ts'
import { formatKeyFile } from '../../src/platform/keys/key-file.ts'
import { makePair } from '../../src/platform/keys/pair.ts'
import { NO_RIGHTS, type Rights } from '../../src/protocol/rights.ts'

type Addresses = { keysDir: string; brokerUrls: readonly string[]; proxyOutUrls: readonly string[] }

/** @param rights null for all  @returns the path of the key file, which is in the keys' folder */
export function makeKey(cluster: Addresses, name: string, rights: Partial<Rights> | null, serves?: string): string {
  const { keysDir, brokerUrls, proxyOutUrls } = cluster
  const pair = makePair()
  const limits = rights !== null && { rights: { ...NO_RIGHTS, ...rights } }
  storeClientKey(keysDir, { name, publicKey: pair.publicKey, worker: null, ...(serves && { serves }), ...limits })
  const credentials = { ...pair, serverKey: readClusterKey(keysDir).credentials.serverKey }
  const path = join(keysDir, `${name}.key`)
  writeFileSync(path, formatKeyFile(name, { broker: [...brokerUrls], proxy: [...proxyOutUrls], credentials }))
  return path
}
