/**
 * A relay through which every connection between the processes of a cluster goes. Each direction between two processes can be
 * cut. Bytes are then held back and arrive when the link is mended, as with TCP over a network that loses all packets for a
 * while. Neither side notices if the other one closes the connection or tries to connect.
 *
 * This needs no privileges. Servers and clients are told the relay's ports instead of the real ones. The endpoints that servers
 * advertise to each other have a host of their own, at which the relay listens.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Config } from '../../../src/platform/config/config.ts'
import type { LogRecord, ProcessName } from '../cluster/cluster.ts'
import { createOwners, type Owners } from './network-owner.ts'
import { type Direction, Pipe } from './network-pipe.ts'

export type { Direction } from './network-pipe.ts'
/** The name of this test process in connections. */
export const CLIENT = 'client'

export type Network = {
  /** Variables for the cluster. */
  env: Record<string, string>
  /** The broker's endpoint through the relay, for clients. */
  brokerUrl: string
  /** Cuts these directions, in addition to those that are already cut. */
  cut(directions: readonly Direction[]): void
  /** Mends these directions, or all of them. */
  mend(directions?: readonly Direction[]): void
  /** How many pieces of data and connections have been held back so far. */
  held(): number
  close(): Promise<void>
}

/** What the relay needs to know about the cluster, which is started after it. */
export type Processes = {
  /** The processes whose connections can be cut. */
  names: readonly ProcessName[]
  pid(name: ProcessName): number | undefined
  onRecord(listener: (record: LogRecord) => void): void
}

/** The host that servers advertise; they listen at BIND_HOST. */
const PEER_HOST = '127.0.0.2'
/** How long to wait until the process behind a connection is known. */
const UNKNOWN_LIMIT_MS = 2000
const UNKNOWN_AGAIN_MS = 50
/**
 * After a partition, hundreds of connections arrive at once. One look at the kernel's tables serves all that arrive within this
 * time.
 */
const GATHER_MS = 5

/** Both directions between a process and others. */
export const between = (name: ProcessName, others: readonly ProcessName[]): Direction[] =>
  others.flatMap((other): Direction[] => [
    { from: name, to: other },
    { from: other, to: name },
  ])

/**
 * @param config the cluster's configuration without the relay
 * @param processes resolves when the cluster is being started
 */
export async function createNetwork(config: Config, processes: Promise<Processes>): Promise<Network> {
  const cuts = new Set<string>()
  const connections = new Set<Pipe>()
  const servers = new Set<Server>()
  let held = 0
  const key = ({ from, to }: Direction): string => `${from} > ${to}`
  const isCut = (direction: Direction): boolean => cuts.has(key(direction))
  let cluster: Processes | null = null
  void processes.then((found) => {
    cluster = found
    found.onRecord((record) => void learn(record))
  })

  const owners = createOwners(() => [
    [CLIENT, process.pid],
    ...(cluster?.names ?? []).map((name) => [name, cluster!.pid(name)] as const),
  ])
  const relay = (to: ProcessName, targetPort: number, host: string, port: number): Promise<Server> =>
    listen(host, port, async (socket) => {
      const from = await nameOf(socket, owners)
      if (from === null) return void socket.destroy()
      const pipe = new Pipe(
        socket,
        () => connect(targetPort, '127.0.0.1'),
        { from, to },
        isCut,
        () => held++,
      )
      connections.add(pipe)
      pipe.onClose(() => connections.delete(pipe))
    }).then((server) => {
      servers.add(server)
      return server
    })
  /** A server logs its endpoint as soon as it listens, before it asks for a view. */
  const endpoints = new Map<ProcessName, Server>()
  const learn = async ({ process: name, msg, peer }: LogRecord): Promise<void> => {
    if (typeof name !== 'string' || msg !== 'waiting for a view') return
    if (endpoints.has(name)) stop(endpoints.get(name)!)
    const port = Number(String(peer).split(':').at(-1))
    endpoints.set(name, await relay(name, port, PEER_HOST, port))
  }
  const stop = (server: Server): void => {
    servers.delete(server)
    server.close()
  }
  const fixed = async (to: ProcessName, port: number): Promise<string> =>
    `tcp://127.0.0.1:${portOf(await relay(to, port, '127.0.0.1', 0))}`
  return {
    env: {
      ADVERTISE_HOST: PEER_HOST,
      BROKER_BACK_URL: await fixed('broker', config.brokerBackPort),
      PROXY_IN_URL: await fixed('proxy', config.proxyInPort),
      REF_URL: await fixed('ref', config.refPort),
    },
    brokerUrl: await fixed('broker', config.brokerPort),
    cut(directions) {
      for (const direction of directions) cuts.add(key(direction))
    },
    mend(directions) {
      if (directions === undefined) cuts.clear()
      else for (const direction of directions) cuts.delete(key(direction))
      for (const pipe of connections) pipe.mended()
    },
    held: () => held,
    async close() {
      for (const server of servers) stop(server)
      for (const pipe of connections) pipe.destroy()
    },
  }
}

const portOf = (server: Server): number => (server.address() as { port: number }).port

function listen(host: string, port: number, onConnection: (socket: Socket) => Promise<void>): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer({ pauseOnConnect: true, allowHalfOpen: true, noDelay: true })
    server.on('connection', (socket) => {
      socket.on('error', () => {})
      void onConnection(socket)
    })
    server.once('error', reject)
    server.listen(port, host, () => resolve(server))
  })
}

/** The process that made a connection, or null if it is closed again. A process that was just started may not be known yet. */
async function nameOf(socket: Socket, owners: Owners): Promise<ProcessName | null> {
  const { remotePort, localPort } = socket
  const until = performance.now() + UNKNOWN_LIMIT_MS
  for (let waitMs = GATHER_MS; ; waitMs = UNKNOWN_AGAIN_MS) {
    const since = performance.now()
    await sleep(waitMs)
    const name = owners.find(remotePort!, localPort!, since)
    if (name === 'gone') return null
    if (name !== null) return name
    if (since >= until) return 'unknown'
  }
}
