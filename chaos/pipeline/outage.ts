/** A fault that keeps all workers from the cluster for longer than any lease of the run. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Fault, seconds } from '../fault.ts'
import { LIVING_LEASE_MS } from './living.ts'

export const outage: Fault = {
  kind: 'outage',
  tools: [],
  scope: 'all',
  async strike({ cluster, names, servers, takeDown, bringUp }, _, chance) {
    const ms = chance.between(1.2 * LIVING_LEASE_MS, 3 * LIVING_LEASE_MS)
    if (chance.next() < 0.5) {
      for (const server of servers) cluster.kill(server, 'SIGSTOP')
      await sleep(ms)
      for (const server of servers) cluster.kill(server, 'SIGCONT')
      return { what: `all servers were paused for ${seconds(ms)}`, fired: true }
    }
    await Promise.all(names.map((name) => takeDown(name)))
    await sleep(ms)
    for (const name of names) bringUp(name)
    return { what: `${names.join(', ')} were down for ${seconds(ms)}`, fired: true }
  },
}
