/** Acts out the Lab's faults that no signal can cause. Only the launcher can ask for them, over its IPC channel. */
import type { SpaceWatch } from '../platform/store/disk-full.ts'
import type { ServerFaults } from '../protocol/faults.ts'

let faults = { isCut: false, delayMs: 0, clockMs: 0 }

/** Node keeps the launcher's earlier messages until this is called. */
export function listenForFaults(space: SpaceWatch): void {
  process.on('message', (message: ServerFaults) => {
    if (message.lab !== 'act') return
    faults = message
    space.pretendFull(message.isDiskFull)
  })
}

/** The machine's wall clock, ms since 1970. */
export const wallClock = (): number => Date.now() + faults.clockMs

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
