/**
 * Lets only one of several replicas run. Those of a Deployment have no number that would say which.
 *
 * Each tells whoever connects whether it is still deciding or runs. It decides only once the others can find it, and
 * then gives way to one that runs, or that decides and comes before it. It waits for one that comes after it. So of any
 * two, the one that looks later sees the other. A replica with data comes first, and then one with a lower address.
 */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** That of Erlang's nodes, which the replicas of RabbitMQ must be able to reach. RabbitMQ says nothing there. */
export const REPLICA_PORT = 25_672
/** A replica that returns is deciding too, and has data. */
const [DECIDES, RETURNS, RUNS] = ['compasso decides\n', 'compasso returns\n', 'compasso runs\n']
const ANSWER_MS = 5000
const AGAIN_MS = 500

export type Replicas = {
  /** The addresses of all; null if this one may not list them. It may fail. */
  list(): Promise<string[] | null>
  own: readonly string[]
  host: string
  port: number
  /** How long this one may be missing from the list, or another be out of reach. */
  patienceMs: number
}

/** The address of the replica to which this one gives way, or why it cannot tell whether another runs. */
export type Obstacle = { earlier: string } | { doubt: string }

/** Without an obstacle, this replica goes on answering until its process ends. */
export async function findObstacle(replicas: Replicas, isNew: boolean): Promise<Obstacle | null> {
  let state = isNew ? DECIDES : RETURNS
  const server = createServer((socket) => socket.on('error', () => {}).end(state, () => socket.destroy())).unref()
  try {
    await once(server.on('error', () => {}).listen(replicas.port, replicas.host), 'listening')
  } catch (error) {
    return { doubt: `its port ${replicas.port} cannot be opened (${(error as NodeJS.ErrnoException).code})` }
  }
  const obstacle = await decide(replicas, state)
  if (obstacle === null) state = RUNS
  else server.close()
  return obstacle
}

async function decide({ list, own, port, patienceMs }: Replicas, ownState: string): Promise<Obstacle | null> {
  for (const until = performance.now() + patienceMs; ; await sleep(AGAIN_MS)) {
    let doubt = 'the list of replicas lacks this one, and so may lack others that are not ready'
    const all = await list().catch(({ message }: Error): string[] => {
      doubt = `the replicas cannot be listed: ${message}`
      return []
    })
    if (all === null) return { doubt: 'it may not list the endpoints of its service, or there is no such service' }
    const self = all.find((address) => own.includes(address))
    const others = all.filter((address) => !own.includes(address))
    const states = await Promise.all(others.map((address) => ask(address, port)))
    const isLower = (address: string): boolean =>
      self === undefined || address.localeCompare(self, 'en', { numeric: true }) < 0
    const comesBefore = (address: string, at: number): boolean =>
      states[at] === ownState ? isLower(address) : states[at] === RUNS || states[at] === RETURNS
    const earlier = others.find(comesBefore)
    if (earlier !== undefined) return { earlier }
    if (states.includes(DECIDES) || states.includes(RETURNS)) continue
    if (states.includes(null)) doubt = `port ${port} of ${others[states.indexOf(null)]} cannot be reached`
    else if (self !== undefined) return null
    if (performance.now() >= until) return { doubt }
  }
}

/** @returns null if neither a program nor its host answers, as behind a firewall */
function ask(host: string, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    let said: string | null = null
    const socket = connect({ host, port, signal: AbortSignal.timeout(ANSWER_MS) }).setEncoding('latin1')
    socket.on('connect', () => (said = ''))
    socket.on('data', (text: string) => {
      said += text
      if (said!.length > DECIDES.length) socket.destroy()
    })
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ECONNREFUSED') said = ''
    })
    socket.on('close', () => resolve(said))
  })
}
