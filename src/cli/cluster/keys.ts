/** Finds the key with which a command connects. */

import { needsOwnKey } from '../../platform/config/access.ts'
import { readCompose } from '../../platform/config/compose.ts'
import type { Config } from '../../platform/config/config.ts'
import { type ClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { readKeyFile } from '../../platform/keys/key-file.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { AskError, ask } from '../../platform/net/ask.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import { isLocal, probe } from './probe.ts'

/** For the broker, and with ACCESS=keys for the proxy. Undefined if none is needed. */
export function clientCredentials(config: Config): Credentials | undefined {
  const { keyFile, keysDir } = config
  if (keyFile !== null) return readKeyFile(keyFile).credentials
  return needsOwnKey(config) ? readClusterKey(keysDir).clientCredentials : undefined
}

/**
 * The key of the cluster that the commands talk to. A ref on this machine says where its key is, and so do the servers.
 * Therefore PORT_OFFSET alone is enough to select a cluster.
 * @throws {StartError} if this user cannot read the key
 */
export async function findClusterKey(config: Config): Promise<ClusterKey> {
  if (!isToldWhere(config) || (await probe(config.refUrl)) === 'there') return keyOfRef(config)
  return keyOfServers(config, await (await import('./servers.ts')).findServers(config))
}

const isToldWhere = ({ refUrl, access }: Config): boolean => access !== 'keys' && isLocal(refUrl)

/** For a caller that knows that ref is there. */
export async function keyOfRef(config: Config): Promise<ClusterKey> {
  const { refUrl, keysDir } = config
  if (!isToldWhere(config)) return readClusterKey(keysDir)
  const { directory } = await ask({ url: refUrl, port: 'ref' }, 'keys').catch((error: unknown) => {
    if (error instanceof AskError && error.code !== 'timeout') return { directory: null }
    throw error
  })
  return readClusterKey(typeof directory === 'string' ? directory : keysDir)
}

/** For a caller that has found the servers. */
export function keyOfServers(config: Config, found: readonly Whereabouts[]): ClusterKey {
  const told = isToldWhere(config) ? found.find(({ keys }) => keys !== null)?.keys : null
  return readClusterKey(told ?? config.keysDir)
}

/** In a container, the keys belong to root. The entry point lets only `reset` and `restore` become root again. */
export async function asOwnerOfKeys<T>(work: () => Promise<T>): Promise<T> {
  if (readCompose() === null || process.getuid!() !== 0) return work()
  const user = process.geteuid!()
  process.seteuid!(0)
  try {
    return await work()
  } finally {
    process.seteuid!(user)
  }
}
