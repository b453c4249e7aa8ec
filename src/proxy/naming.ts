/**
 * Names the proxy's cluster to the servers, in a subscription. Each server publishes its own cluster's name on that
 * topic, and a foreign server publishes nothing else.
 */
import { randomBytes } from 'node:crypto'
import { meet, ownCluster } from '../platform/net/own-cluster.ts'
import { isMap } from '../protocol/envelope.ts'
import { tryDecode } from '../protocol/msgpack/codec.ts'
import { isCluster } from '../protocol/replica.ts'
import { clusterOfTopic, namingTopic } from '../protocol/topics.ts'

export class Naming {
  readonly #tell: (topic: string, subscribe: boolean) => void
  #topic = ''

  /** @param tell subscribes at the publishers, or cancels a subscription there */
  constructor(tell: (topic: string, subscribe: boolean) => void) {
    this.#tell = tell
  }

  /** Call this at the start, and every second. */
  review(): void {
    const cluster = ownCluster()
    if (cluster === clusterOfTopic(this.#topic)) return
    if (this.#topic !== '') this.#tell(this.#topic, false)
    // A server does not hear of a topic that the previous proxy at this address has subscribed to.
    this.#topic = namingTopic(cluster, randomBytes(4).toString('hex'))
    this.#tell(this.#topic, true)
  }

  /** Takes a server's answer. */
  hear(topic: string, body: Buffer): void {
    const answer = topic === this.#topic ? tryDecode(body) : null
    if (!isMap(answer) || !isCluster(answer.cluster)) return
    meet({ cluster: answer.cluster, port: 'publishers', address: 'a server at the port for publishers' })
    this.review()
  }
}
