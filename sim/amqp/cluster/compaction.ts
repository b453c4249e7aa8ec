/**
 * What erasures and compactions do to the state: the real events, and the real way through a snapshot. The erased lines
 * stay in the simulated files, where the real code hides them. `sim/cuts` covers their removal.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Data } from '../../../src/protocol/envelope.ts'
import { ask, NO_CAUSE, Refused } from '../../../src/server/own-request.ts'
import { followLevel } from '../../../src/services/queues/name-keeping.ts'
import { encodeQueues, readQueues } from '../../../src/services/queues/snapshot.ts'
import type { Server } from './server.ts'

const EVERY_MS = 1000

/** Makes a request that only a server may make. It may fail while there are faults. */
export const askServer = (server: Server, service: string, data: Data): Promise<Data | null> =>
  server.process.run(() =>
    ask(server, NO_CAUSE, service, data).catch((error) => (error instanceof Refused ? null : Promise.reject(error))),
  )

/** Gives each erasure its receipt, which frees the name of its subject. @param server that of rank 1 */
export async function compactRegularly(server: Server): Promise<never> {
  for (; ; await sleep(EVERY_MS)) {
    const { open, cuts, bases } = server.state.storage
    if (open.length === 0) continue
    const [common, erasures] = [{ cut: cuts + 1, now: Date.now(), ranks: [1] }, open.map(({ n }) => [n, 1])]
    const plan = { after: bases.at(-1)?.cut ?? 0, known: open.at(-1)!.n, room: 0, piece: 1, eager: false }
    for (const step of [{ op: 'cut', ...plan }, { op: 'built', sha256: '', erasures }, { op: 'clean' }])
      await askServer(server, '(cut)', { ...step, ...common })
  }
}

export function installSnapshot({ process, state }: Server): void {
  process.after(0, () => {
    state.queues = readQueues([Buffer.concat(encodeQueues(state.queues))])
    followLevel(state)
  })
}
