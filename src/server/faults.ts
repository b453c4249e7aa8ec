/** Acts out the Lab's faults that no signal can cause. They come from the launcher, or from the orders in `LAB_DIR`. */

import type { ServerFaults } from '../protocol/faults.ts'
import type { SpaceWatch } from '../store/directory/disk-full.ts'
import type { OwnOrders } from './lab-orders.ts'

let faults = { isCut: false, hasNoLinks: false, delayMs: 0, clockMs: 0 }

/** Node keeps the launcher's earlier messages until this is called. */
export function listenForFaults(space: SpaceWatch, orders: OwnOrders | null): void {
  const act = (message: ServerFaults): void => {
    if (message.lab !== 'act') return
    faults = message
    space.pretendFull(message.isDiskFull)
  }
  process.on('message', act)
  orders?.obey(act)
}

/** By how much this server's clock is to be ahead, ms. */
export const clockErrorMs = (): number => faults.clockMs

/** Whether the direct links to other servers lose everything. The proxy, ref and tools are not affected. */
export const hasNoLinks = (): boolean => faults.hasNoLinks

/** Wraps a function that sends or receives messages, so that a fault can drop or delay them. */
export function overNetwork<Peer = void>(
  pass: (body: Buffer, peer: Peer) => void,
): (body: Uint8Array, peer: Peer) => void {
  return (body, peer) => {
    if (faults.isCut) return
    if (faults.delayMs === 0) pass(body as Buffer, peer)
    // The copy is needed because the caller may reuse its buffer.
    else setTimeout(pass, faults.delayMs, Buffer.from(body), peer)
  }
}
