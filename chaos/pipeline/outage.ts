/** A fault that keeps all workers from the cluster for longer than any lease of the run. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Fault, seconds } from '../fault.ts'
import { LIVING_LEASE_MS } from './living.ts'

export const outage: Fault = {
  kind: 'outage',
  tools: [],
  scope: 'all',
  async strike({ cluster, names, servers, takeDown, bringUp, whole }, _, chance) {
    const ms = chance.between(1.2 * LIVING_LEASE_MS, 3 * LIVING_LEASE_MS)
    const isPause = chance.next() < 0.5
    if (isPause) for (const server of servers) cluster.kill(server, 'SIGSTOP')
    else await Promise.all(names.map((name) => takeDown(name)))
    await sleep(ms)
    if (isPause) for (const server of servers) cluster.kill(server, 'SIGCONT')
    else for (const name of names) bringUp(name)
    // Without such pauses, few jobs would pass.
    await whole()
    await sleep(chance.between(0, 2 * ms))
    return { what: `${isPause ? 'all servers were paused' : 'the cluster was down'} for ${seconds(ms)}`, fired: true }
  },
}
