/** Lets the messages of any program be large. The listener's limits are so small that this costs little. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cluster } from './cluster/cluster.ts'
import { askServer } from './cluster/compaction.ts'
import { fail } from './ledger/records.ts'
import type { Stage } from './stage.ts'

const LINE_BYTES = 1000
/** Each large message needs several commits, so a backlog of them would outlast the run. */
const MOST_LARGE = 30
const IDLE_SECONDS = 30

export const SMALL_PIECES = {
  pieceBytes: 1024,
  limits: { replicatedBytes: LINE_BYTES, arrivingBytes: 4000, fetchedBytes: 3000 },
}

export function usePieces(stage: Stage): void {
  const { cluster, ledger, random } = stage
  const [part, onLine] = [random.pick([0.1, 0.5]), cluster.log.onLine]
  let left = MOST_LARGE
  ledger.reshape = (body) => {
    const isLarge = (body.length > LINE_BYTES || random.chance(part)) && left-- > 0
    if (!isLarge) return body.subarray(0, LINE_BYTES)
    // No two pieces are equal. The last byte keeps a binary body binary.
    const words = Array.from({ length: random.between(150, 400) }, (_, index) => `"é${100 + index}\n`)
    return Buffer.concat([Buffer.from(`${' '.repeat(10)}${words.join('')}`), body.subarray(-1)])
  }
  // The servers end an upload in this way when its sender has been paused for minutes.
  cluster.log.onLine = (line) => {
    onLine(line)
    if (line.op !== 'piece' || line.index !== 1 || !stage.isBusy || !random.chance(0.1)) return
    ledger.count('upload ended early')
    void askServer(random.pick(cluster.servers), 'upload:end', { upload: line.upload })
  }
}

/** Call this when all queues are empty. */
export async function checkQuotas({ active }: Cluster): Promise<void> {
  const standing = active?.listener?.standing
  if (standing?.is !== 'active') return
  const { arriving, fetched } = standing.vhosts.common.bodies
  for (let second = 0; arriving.used !== 0 || fetched.used !== 0; second++, await sleep(1000))
    if (second === IDLE_SECONDS)
      fail('unbounded', `the queues are empty, but count ${arriving.used} bytes arriving and ${fetched.used} fetched`)
}
