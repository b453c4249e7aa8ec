/**
 * Lets only one of several replicas begin with a new folder. Those of a Deployment have no number that would say which.
 *
 * Each tells whoever connects whether it is still deciding or runs. It decides only once the others can find it, and
 * then gives way to one that runs, or that decides and has a lower address. It waits for one with a higher address. So
 * of any two, the one that looks later sees the other.
 */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** That of Erlang's nodes, which the replicas of RabbitMQ must be able to reach. RabbitMQ says nothing there. */
export const REPLICA_PORT = 25_672
const [DECIDES, RUNS] = ['compasso decides\n', 'compasso runs\n']
const ANSWER_MS = 5000
const AGAIN_MS = 500

export type Replicas = {
  /** The addresses of all; null if RabbitMQ could not list them either. It may fail. */
  list(): Promise<string[] | null>
  own: readonly string[]
  host: string
  port: number
  /** How long this one may be missing from the list. A DNS record may have only the replicas that are ready. */
  patienceMs: number
  note(text: string): void
}

/**
 * Unless it gives way, this replica goes on answering until its process ends.
 * @param isNew whether it may give way
 * @returns the address of the replica to which it does, or null
 */
export async function findEarlierReplica(replicas: Replicas, isNew: boolean): Promise<string | null> {
  let state = isNew ? DECIDES : RUNS
  const server = createServer((socket) => socket.on('error', () => {}).end(state, () => socket.destroy())).unref()
  // On the host's network, another program may have the port.
  await once(server.on('error', () => {}).listen(replicas.port, replicas.host), 'listening').catch(() => {})
  const earlier = isNew ? await decide(replicas) : null
  if (earlier === null) state = RUNS
  else server.close()
  return earlier
}

async function decide({ list, own, port, patienceMs, note }: Replicas): Promise<string | null> {
  for (const until = performance.now() + patienceMs; ; await sleep(AGAIN_MS)) {
    let why = 'this one is not among them'
    const all = await list().catch(({ message }: Error): string[] => {
      why = message
      return []
    })
    if (all === null) return null
    const self = all.find((address) => own.includes(address))
    const others = all.filter((address) => !own.includes(address))
    const states = await Promise.all(others.map((address) => ask(address, port)))
    const isLower = (address: string): boolean =>
      self === undefined || address.localeCompare(self, 'en', { numeric: true }) < 0
    const earlier = others.find((address, at) => states[at] === RUNS || (states[at] === DECIDES && isLower(address)))
    if (earlier !== undefined) return earlier
    if (states.includes(DECIDES)) continue
    if (self !== undefined) return null
    if (performance.now() < until) continue
    note(`the list of replicas may be incomplete, so make sure that no other runs: ${why}`)
    return null
  }
}

function ask(host: string, port: number): Promise<string> {
  return new Promise((resolve) => {
    let said = ''
    const socket = connect({ host, port, signal: AbortSignal.timeout(ANSWER_MS) }).setEncoding('latin1')
    socket.on('data', (text: string) => {
      said += text
      if (said.length > DECIDES.length) socket.destroy()
    })
    socket.on('error', () => {}).on('close', () => resolve(said))
  })
}
