import type { Config } from '../../platform/config/config.ts'
import type { ClusterKey } from '../../platform/keys/cluster-key.ts'
import type { Derived } from '../../platform/keys/derived.ts'
import { findClusterKey } from './keys.ts'
import { usesLogin } from './login.ts'

/**
 * Something that follows from the cluster's key.
 * @param key undefined to find it
 * @throws {StartError | AskError} if this user cannot read the key, or the login lacks the right
 */
export async function derive(config: Config, name: Derived, of = '', key?: ClusterKey): Promise<string> {
  if (!usesLogin(config))
    return (await import('../../platform/keys/derived.ts')).DERIVED[name](key ?? (await findClusterKey(config)), of)
  const { callConsole } = await import('./console.ts')
  return (await callConsole<{ value: string }>(config, 'derive', { name, of })).value
}
