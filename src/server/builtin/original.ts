/**
 * J10: finds out whether this server's folder is a copy whose original still runs. The stored view then names the
 * original's peers, which have the same identity and secret, and would take this server for one of their own.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Replica } from '../../core/replica.ts'
import { askServerStatus } from '../../platform/net/ask.ts'
import { isOriginalOf } from '../../protocol/belonging.ts'
import type { Endpoint } from '../../protocol/replica.ts'
import type { ServerContext } from '../context.ts'

const AGAIN_MS = 1000

/** @returns a function that says whether the members of the known view may be those of the original */
export function watchOriginal({ clusterKey, logger }: ServerContext, replica: Replica, own: Endpoint): () => boolean {
  const url = replica.known?.members.find(({ rank }) => rank === replica.rank)?.endpoint.peer ?? own.peer
  let mayRun = url !== own.peer
  const isApart = (): boolean => {
    mayRun &&= !replica.known?.members.some(({ instance }) => instance === replica.instance)
    return mayRun
  }
  const watch = async (): Promise<void> => {
    for (let round = 0; isApart(); round++) {
      const its = await askServerStatus({ url, port: 'peers', credentials: clusterKey.credentials })
      const runs = isOriginalOf(replica, its)
      if (runs && round === 0)
        logger.warn({ original: url }, 'this folder is a copy of a running server, so it joins only what its ref hears')
      mayRun &&= runs
      await sleep(AGAIN_MS, null, { ref: false })
    }
  }
  void watch()
  return isApart
}
