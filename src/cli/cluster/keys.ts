/** Finds the key with which a command connects. */

import { Door } from '../../platform/base/door.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { followsGuest } from '../../platform/config/access.ts'
import { readCompose } from '../../platform/config/compose.ts'
import type { Config } from '../../platform/config/config.ts'
import { type ClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { readKeyFile } from '../../platform/keys/key-file.ts'
import { readKeyNote } from '../../platform/keys/key-note.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { AskError, ask } from '../../platform/net/ask.ts'
import { type ClientCredentials, fitsLogin, LOGIN_BYTES, type SpareKey } from '../../platform/net/credentials.ts'
import type { Whereabouts } from '../../protocol/status.ts'
import { AN_ADMINISTRATORS_LOGIN } from './login.ts'
import { isLocal, probe } from './probe.ts'

/** For the broker and the proxy. */
export function clientCredentials(config: Config): ClientCredentials {
  const { keyFile, keysDir, login, access, refUrl } = config
  if (keyFile !== null) return readKeyFile(keyFile).credentials
  if (login !== null && !Object.values(login).every(fitsLogin))
    throw new StartError(`set both COMPASSO_USER and COMPASSO_PASSWORD, each to at most ${LOGIN_BYTES} bytes`)
  if (login !== null) return login
  if (access === 'keys') return readClusterKey(keysDir).clientCredentials
  const cluster = `${refUrl} ${keysDir}`
  if (!spareKeys.has(cluster)) spareKeys.set(cluster, createSpareKey(config))
  return spareKeys.get(cluster)!
}

/** All connections of a command share what one of them has learned. */
const spareKeys = new Map<string, SpareKey>()

/** A command that cannot read the cluster's key goes on as a guest, and the cluster tells it what it needs. */
function createSpareKey(config: Config): SpareKey {
  const door = new Door('open')
  const key: Omit<SpareKey, 'credentials'> & { credentials: Credentials | undefined } = {
    door,
    credentials: undefined,
    async take() {
      key.credentials ??= (await findClusterKeyIfAny(config))?.clientCredentials
      door.close()
    },
  }
  // The entry point of a container has read the key already.
  if (config.startsClosed) {
    key.credentials = readClusterKey(config.keysDir).clientCredentials
    door.close()
  }
  return key
}

/** For a command that a login could run too. @throws {StartError} */
export const readOperatorsKey = ({ access, login, keysDir }: Config, directory = keysDir): ClusterKey =>
  readClusterKey(directory, followsGuest({ access }) && login === null ? AN_ADMINISTRATORS_LOGIN : undefined)

/** Undefined if this user cannot read it. */
export const findClusterKeyIfAny = (config: Config): Promise<ClusterKey | undefined> =>
  findClusterKey(config).catch((error: unknown) =>
    error instanceof StartError || error instanceof AskError ? undefined : Promise.reject(error),
  )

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
  const { refUrl } = config
  if (!isToldWhere(config)) return readOperatorsKey(config)
  const { directory, note } = await ask({ url: refUrl, port: 'ref' }, 'keys').catch((error: unknown) => {
    if (error instanceof AskError && error.code !== 'timeout') return { directory: null, note: null }
    throw error
  })
  const told = typeof directory === 'string' ? directory : readKeyNote(Number(new URL(refUrl).port), note)?.keysDir
  return readOperatorsKey(config, told)
}

/** For a caller that has found the servers. */
export function keyOfServers(config: Config, found: readonly Whereabouts[]): ClusterKey {
  const told = isToldWhere(config) ? found.find(({ keys }) => keys !== null)?.keys : null
  return readOperatorsKey(config, told ?? undefined)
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
