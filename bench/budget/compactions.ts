/** Counts the bytes that a node reads for each message of 16 KiB, with those of its compactions. */
import type { Version } from '../cluster.ts'
import { measure } from '../everyday/meter.ts'
import { LOADS } from '../everyday/rows.ts'
import { startCompasso } from '../everyday/systems.ts'
import { Traffic } from '../everyday/traffic.ts'
import type { Counts } from './counts.ts'
import { NO_PLACE } from './probe/orders.ts'

/** That is about five times what a queue keeps of its acked messages. */
const MESSAGES = 30_000

export async function countWithCompactions(version: Version): Promise<Counts> {
  const system = await startCompasso(version, { nodes: 1, variables: {} })
  const traffic = new Traffic(LOADS['full-16k']!, 'compactions')
  await traffic.open(system.amqp)
  const { readBytes, messages, compactions } = await measure(system, async () => {
    let messages = 0
    for (let seed = 1; messages < MESSAGES; seed++) messages += (await traffic.run(1, seed)).messages
    return { messages, seconds: 0, p50: 0, p99: 0 }
  })
  await traffic.close()
  await system.stop()
  if (compactions === 0) throw new Error(`the node has not compacted after ${messages} messages`)
  return { readKB: { [NO_PLACE]: readBytes / messages / 1000 } }
}
