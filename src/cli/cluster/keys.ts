/** Finds the key with which a command connects. */
import type { Config } from '../../platform/config/config.ts'
import { type ClusterKey, readClusterKey } from '../../platform/keys/cluster-key.ts'
import { readKeyFile } from '../../platform/keys/key-file.ts'
import type { Credentials } from '../../platform/keys/pair.ts'
import { AskError, ask } from '../../platform/net/ask.ts'
import { isLocal } from './probe.ts'

/** For the broker and the proxy. Undefined if they are expected to be open. */
export function clientCredentials({ keyFile, access, keysDir }: Config): Credentials | undefined {
  if (keyFile !== null) return readKeyFile(keyFile).credentials
  return access === 'keys' ? readClusterKey(keysDir).clientCredentials : undefined
}

/** The key of the cluster that the commands talk to. @throws {StartError} if this user cannot read it */
export const findClusterKey = async (config: Config): Promise<ClusterKey> => readClusterKey(await findKeysDir(config))

/** A ref on this machine says where its key is, so PORT_OFFSET alone is enough to select a cluster. */
async function findKeysDir({ refUrl, access, keysDir }: Config): Promise<string> {
  if (access === 'keys' || !isLocal(refUrl)) return keysDir
  try {
    const { directory } = await ask({ url: refUrl, port: 'ref' }, 'keys')
    return typeof directory === 'string' ? directory : keysDir
  } catch (error) {
    if (error instanceof AskError && error.code !== 'timeout') return keysDir
    throw error
  }
}
