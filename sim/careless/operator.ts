/** A careless operator makes mistakes while the clients write, and mends each of them. J1 to J6 must hold throughout. */
import type { Whole } from '../cluster/create.ts'
import { countFault, note } from '../world.ts'
import { copyRunsToo, emptyDoubles, folderOnWrongHost, oldDiskReturns } from './disks.ts'
import { awaitProgress, awaitWhole, RunEnded, restart } from './hands.ts'
import { foreignDisk, foreignRef, startedAlone, wrongPeers } from './strangers.ts'

const MISTAKES = Object.entries({
  'first host started alone': startedAlone,
  'ref of another cluster': foreignRef,
  'disk of another cluster': foreignDisk,
  'wrong list of peers': wrongPeers,
  'old disk returns': oldDiskReturns,
  'copied folder runs too': copyRunsToo,
  'empty servers with used ranks': emptyDoubles,
  'folder on the wrong host': folderOnWrongHost,
})
/** The probability of a further mistake, which meets whatever the earlier ones have left. */
const AGAIN = 0.3

/** @returns the virtual time at which the last mistake was mended */
export function makeMistakes(cluster: Whole): number {
  const { world, servers, ref } = cluster
  try {
    awaitWhole(cluster)
    awaitProgress(cluster)
    do {
      const [kind, make] = world.random.pick(MISTAKES)
      countFault(world, kind)
      note(world, 'operator', kind)
      make(cluster)
      note(world, 'operator', 'mends the mistake')
      ref.start()
      for (const server of servers) {
        server.wrongRef = null
        if (server.replica === null) restart(cluster, server)
      }
      awaitWhole(cluster)
    } while (world.random.chance(AGAIN))
  } catch (error) {
    if (!(error instanceof RunEnded)) throw error
  }
  return world.schedule.now
}
