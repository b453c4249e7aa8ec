/** Compares the clusters of a connection's sides: at its beginning, and later, because a side may learn its own. */
import { isFounded } from '../../../protocol/belonging.ts'
import { everySecond } from '../../base/every-second.ts'
import { hasOwnCluster, type Meeting, meet, ownCluster } from '../own-cluster.ts'
import type { Side } from './handshake.ts'

export class ClusterCheck {
  /** What this side names in the handshake. */
  readonly named: string
  /** Null if nothing is compared. ref must hear foreign processes too, and its messages name the cluster. */
  readonly #other: Omit<Meeting, 'cluster'> | null
  #stop: (() => void) | null = null

  constructor(side: Side, address: string) {
    const port = side.port ?? side.gate?.port ?? 'clients'
    this.#other = hasOwnCluster() && port !== 'ref' ? { port, address } : null
    this.named = this.#other === null ? '' : ownCluster()
  }

  /** @returns why the connection must not open; null if it may */
  begin(cluster: string, close: () => void): string | null {
    if (this.#other === null) return null
    const other = { ...this.#other, cluster }
    const refusal = meet(other, this.named)
    const isUser = cluster === '' && other.port !== 'servers'
    if (refusal !== null || isUser) return refusal
    // A side that was undecided has probably joined the same cluster by now.
    this.#stop = everySecond(() => {
      if (meet(other) !== null && isFounded(cluster)) close()
    })
    return null
  }

  end(): void {
    this.#stop?.()
  }
}
