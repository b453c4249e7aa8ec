/** Finds free ports for a cluster, even while other test files do the same. */
import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { PORTS } from '../../../src/protocol/ports.ts'
import { planCluster, portsOf } from '../../../src/run/launcher/plan.ts'

/** Keeps all ports below the ephemeral ones (32768 …), which outgoing connections use. */
const HIGHEST_OFFSET = 22_000
const STEP = 200
/** A port that no cluster uses. The process that has bound it at some offset has reserved that offset. */
const GUARD = 5554
/** Browsers and `fetch` refuse to connect to this port, which the console would get at the offset 2000. */
const BLOCKED_HTTP_PORT = 10_080
/** The folders of nodes in test/vectors remember these. Such a node would take a test's node there for its old peer. */
export const OFFSETS_OF_FIXTURES = [2600, 3000, 3200, 7200, 8000, 8400, 10_400, 11_800, 13_200, 15_600, 16_600, 19_400]

/** Returns a PORT_OFFSET at which every port of such a cluster is free. It stays reserved until this process ends. */
export async function freeOffset(env: Record<string, string>, below = HIGHEST_OFFSET): Promise<number> {
  if (Number(env.AMQP_MANAGEMENT_PORT) % STEP === PORTS.amqp % STEP)
    throw new Error(`${env.AMQP_MANAGEMENT_PORT} is the AMQP port of another offset; take 5673 as the management port`)
  for (let attempt = 0; attempt < 500; attempt++) {
    const offset = randomInt(1, Math.floor(below / STEP)) * STEP
    const variables = { ...env, PORT_OFFSET: String(offset) }
    const config = loadConfig(variables)
    if (config.httpPort === BLOCKED_HTTP_PORT || OFFSETS_OF_FIXTURES.includes(offset)) continue
    if (!(await bind(GUARD + offset, true))) continue
    const free = await Promise.all(portsOf(config, planCluster(config, variables)).map(({ port }) => bind(port, false)))
    if (free.every(Boolean)) return offset
  }
  throw new Error('found no PORT_OFFSET whose ports are all free')
}

/** Blocks of ports for other servers than ours, below the ports of every cluster. The first port of a block is its guard. */
const BLOCKS = { from: 2400, size: 20, count: 80 }

/** Returns up to 19 free ports. They stay reserved until this process ends, so a server can restart on them. */
export async function freePorts(count: number): Promise<number[]> {
  if (count >= BLOCKS.size) throw new Error(`at most ${BLOCKS.size - 1} ports can be reserved at once`)
  for (let attempt = 0; attempt < 500; attempt++) {
    const guard = BLOCKS.from + randomInt(BLOCKS.count) * BLOCKS.size
    if (!(await bind(guard, true))) continue
    const ports = Array.from({ length: count }, (_, index) => guard + 1 + index)
    const free = await Promise.all(ports.map((port) => bind(port, false)))
    if (free.every(Boolean)) return ports
  }
  throw new Error(`found no ${count} free ports`)
}

/** Whether a port can be bound. Releases it again unless `keep` is set. */
function bind(port: number, keep: boolean): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => {
      server.unref()
      if (keep) resolve(true)
      else server.close(() => resolve(true))
    })
  })
}
