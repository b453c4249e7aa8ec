/** Starts a node with the probe. */
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { atEnd } from '../cleanup.ts'
import type { Version } from '../cluster.ts'
import { type System, startCompasso } from '../everyday/systems.ts'
import { type Amounts, type Order, PROBE_SOCKET } from './probe/orders.ts'

export type ProbedNode = System & { pid: number; order(order: Order): Promise<Amounts> }

export async function startProbedNode(version: Version): Promise<ProbedNode> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-probe-'))
  atEnd(() => rmSync(folder, { recursive: true, force: true }))
  const path = join(folder, 'socket')
  const variables = { NODE_OPTIONS: `--import=${new URL('probe/main.js', import.meta.url)}`, [PROBE_SOCKET]: path }
  const system = await startCompasso(version, { nodes: 1, variables })
  const socket = connect(path)
  atEnd(() => void socket.destroy())
  const answers = createInterface(socket)[Symbol.asyncIterator]()
  return {
    ...system,
    pid: Object.values(system.pids)[0]!,
    async order(order) {
      socket.write(JSON.stringify(order))
      const { done, value } = await answers.next()
      if (done) throw new Error('the node has ended')
      return JSON.parse(value)
    },
  }
}
