/** Leaves the proxies of other clusters out of a subscriber's list. One socket cannot tell its proxies apart. */

import { randomUUID } from 'node:crypto'
import { readClusterName } from '../../../protocol/belonging.ts'
import { isMap } from '../../../protocol/envelope.ts'
import { tryDecode } from '../../../protocol/msgpack/codec.ts'
import { WHICH_CLUSTER_PREFIX } from '../../../protocol/welcome.ts'
import { everySecond } from '../../base/every-second.ts'
import { onAbort } from '../../base/waiting.ts'
import type { ClientCredentials } from '../credentials.ts'
import { meet, ownCluster } from '../own-cluster.ts'
import { keepConnected } from './retry.ts'
import { createSocket, readLoop } from './sockets.ts'

type Options = { credentials: ClientCredentials | undefined; signal: AbortSignal; onRefused(address: string): void }

/** Asks each proxy over a socket of its own, which repeats the question on every new connection. */
export function followOwnProxies(urls: readonly string[], options: Options, use: (urls: string[]) => void): void {
  const own = new Set<string>()
  for (const url of urls) {
    const socket = createSocket('sub')
    const topic = WHICH_CLUSTER_PREFIX + randomUUID()
    let cluster = ''
    keepConnected(socket, options.credentials, options.onRefused, undefined, false)([url])
    socket.subscribe(topic)
    void readLoop(socket, (frames) => {
      cluster = clusterIn(frames)
      if (meet({ cluster, port: 'subscribers', address: url }) === null) own.add(url)
      else own.delete(url)
      use([...own])
    })
    // Either side may still learn its cluster.
    const stop = everySecond(() => {
      if (cluster === '' || (own.has(url) && cluster === ownCluster())) return
      cluster = ''
      socket.unsubscribe(topic)
      socket.subscribe(topic)
    })
    onAbort(options.signal, () => {
      stop()
      socket.close()
    })
  }
}

/** @returns the cluster that a proxy names; empty if it names none in time */
export function askProxy(url: string, credentials: ClientCredentials | undefined, limitMs: number): Promise<string> {
  const socket = createSocket('sub')
  const use = keepConnected(socket, credentials, () => {}, undefined, false)
  use([url])
  socket.subscribe(WHICH_CLUSTER_PREFIX + randomUUID())
  return new Promise((resolve) => {
    const end = (cluster: string): void => {
      clearTimeout(timer)
      use([])
      socket.close()
      resolve(cluster)
    }
    const timer = setTimeout(end, limitMs, '')
    void readLoop(socket, (frames) => end(clusterIn(frames)))
  })
}

function clusterIn(welcome: Buffer[]): string {
  const answer = tryDecode(welcome.at(-1)!)
  return readClusterName(isMap(answer) && answer.cluster)
}
