/** Makes sure that no process uses this host's data or keys. */
import { readCompose } from '../../../platform/config/compose.ts'
import type { Config } from '../../../platform/config/config.ts'
import { holderOf } from '../../../platform/disk/lock.ts'
import { probe } from '../../cluster/probe.ts'
import { Failure } from '../../failure.ts'
import { lockedPlaces } from './find.ts'

const ADVICE = 'stop the cluster first: Ctrl-C, systemctl stop, docker stop or docker compose down'

/** @param outcome such as "nothing was deleted"  @throws {Failure} */
export async function requireStopped(config: Config, outcome: string): Promise<void> {
  const { dataDir } = config
  const compose = readCompose()
  for (const place of await lockedPlaces(dataDir)) {
    const holder = await holderOf(place)
    if (holder !== null)
      throw new Failure(`${compose?.dataDir ?? dataDir} is in use (${holder}), so ${outcome} — ${ADVICE}`)
  }
  if (compose !== null) await requireNoBroker(config, outcome)
}

/** Under Compose, these containers lock nothing, but they would keep the old key. @throws {Failure} */
export async function requireNoBroker({ brokerUrls, proxyOutUrls }: Config, outcome: string): Promise<void> {
  if ((await Promise.all([...brokerUrls, ...proxyOutUrls].map(probe))).includes('there'))
    throw new Failure(`a broker or proxy is running, so ${outcome} — ${ADVICE}`)
}
