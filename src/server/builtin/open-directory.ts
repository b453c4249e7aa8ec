/** The built-in engine's part in compactions: the replica decides when a switch or a purge begins; the store acts. */

import type { Replica } from '../../core/replica.ts'
import { lacksSnapshot } from '../../core/restart/switch.ts'
import type { Input } from '../../core/types.ts'
import { isInsideChain } from '../../core/writes/ordering.ts'
import type { State } from '../../services/index.ts'
import type { Store } from '../../store/directory/store.ts'
import type { OpenDirectory } from '../storage/open-directory.ts'

/** `onDone` is for the end of a snapshot installation, and of a checkpoint that switches or purges. */
export function createOpenDirectory(
  replica: Replica,
  store: Store,
  post: (input: Input) => void,
  isJoining: () => boolean,
) {
  let onDone = (): void => {}
  const ask = (input: Input): Promise<void> =>
    new Promise((resolve) => {
      onDone = resolve
      post(input)
    })
  const opened: OpenDirectory = {
    snapshots: store.snapshots,
    state: replica.state as State,
    window: replica.window,
    position: () => replica.position,
    isInsideChain: () => isInsideChain(replica),
    lastOrigin: () => replica.known?.number ?? 0,
    canWrite: () => replica.active && !replica.requests.draining,
    isBehind: () => lacksSnapshot(replica),
    ranks() {
      const members = replica.known?.members ?? []
      const live = members.map(({ rank }) => rank)
      const instances = members.map(({ rank, instance }): [number, string] => [rank, instance])
      return { ranks: replica.known?.ranks ?? live, live, instances, isJoining: isJoining() }
    },
    switchTo: (position) => ask({ type: 'switch', position }),
    purge: () => ask({ type: 'purge' }),
    saveRoom: (isOn) => store.saveSpace(isOn),
  }
  return { opened, onDone: () => onDone() }
}
