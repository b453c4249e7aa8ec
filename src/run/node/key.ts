/** Puts the cluster's key into a node's folder of keys, where its roles and the commands read it. */
import { existsSync, rmSync } from 'node:fs'
import { StartError } from '../../platform/base/start-error.ts'
import { type Config, ConfigError } from '../../platform/config/config.ts'
import { keyOfSecret, MAKE_SECRET } from '../../platform/config/secret.ts'
import {
  ClusterKey,
  clusterKeyFile,
  isDamagedKeyFile,
  makeClusterKey,
  readClusterKey,
} from '../../platform/keys/cluster-key.ts'
import { ignoreClusterKey } from '../../platform/keys/git.ts'
import { correctKey, notedTags, noteTag, tagOf } from '../../platform/keys/key-tag.ts'
import { isUnused } from '../../platform/keys/unused.ts'

/** @param warn gets what has happened to the key since the last start  @throws {ConfigError | StartError} */
export function installKey(config: Config, warn: (line: string) => void = () => {}): ClusterKey {
  const { keysDir, peers } = config
  const file = clusterKeyFile(keysDir)
  const wanted = keyOfSecret(config)
  if (wanted === null && peers.length > 1 && !existsSync(file))
    throw new ConfigError(
      `the nodes need a common secret: make one with ${MAKE_SECRET}, and give it to each in CLUSTER_SECRET or CLUSTER_SECRET_FILE`,
    )
  if (correctKey(keysDir)) warn(`a bit of ${file} had flipped, and is put right; check the disk`)
  // The secret is all that the file had.
  if (wanted !== null && isDamagedKeyFile(file)) rmSync(file)
  if (wanted !== null && existsSync(file) && tagOf(readClusterKey(keysDir)) !== tagOf(new ClusterKey(wanted))) {
    if (!isUnused(file))
      throw new StartError(
        `the secret is not that of the key in ${file}; use the secret in that file, or run compasso keys retire on all stopped hosts to change the key. If you are sure of the secret, the file is damaged: delete it`,
      )
    // A mistyped secret has kept this node out of its cluster.
    rmSync(file)
  }
  if (makeClusterKey(keysDir, wanted ?? undefined)) ignoreClusterKey(config)
  const [key, earlier] = [readClusterKey(keysDir), notedTags(keysDir)]
  if (wanted === null && earlier.length > 0 && !earlier.includes(tagOf(key)))
    warn(
      `${file} was lost, damaged or replaced, so the cluster has a new key, and no earlier key file or token works. ` +
        'To get them back, stop the node, remove that file, and give the old secret in CLUSTER_SECRET; backup.json has it',
    )
  noteTag(keysDir, key)
  return key
}
