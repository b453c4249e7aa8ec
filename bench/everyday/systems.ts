/** Starts the systems that take turns. */
import { connect } from 'amqplib'
import type { Version } from '../cluster.ts'
import { createNodes } from '../nodes.ts'
import { runRabbitmq } from '../peers/rabbitmq-cluster.ts'
import { natively, type OpenLink, overAmqp } from './links.ts'
import { peerOf } from './results.ts'
import type { QueueType } from './rows.ts'

export type System = {
  name: string
  pids: Record<string, number>
  amqp: OpenLink
  /** Null for RabbitMQ. */
  native: OpenLink | null
  /** How many have ended so far. Those of RabbitMQ are not counted. */
  compactions(): number
  isCompacting(): Promise<boolean>
  stop(): Promise<unknown>
}

/** `variables` are added to the environment of each node. */
export type Setup = { nodes: number; variables: Record<string, string> }

export async function startCompasso(version: Version, { nodes, variables }: Setup): Promise<System> {
  const cluster = await createNodes(version, nodes, variables)
  await cluster.start()
  const metrics = new URL('/metrics', cluster.healthUrl(cluster.servers[0]!))
  return {
    name: version.name,
    pids: cluster.pids(),
    amqp: overAmqp(await cluster.amqpUrl(), nodes === 1 ? 'classic' : 'quorum'),
    native: natively(cluster.target),
    compactions: cluster.compactions,
    async isCompacting() {
      const age = /^\w+_cut_age_seconds\S* (\S+)/m.exec(await (await fetch(metrics)).text())
      if (age === null) throw new Error('the server has no metric cut_age_seconds')
      return Number(age[1]) > 0
    },
    stop: cluster.stop,
  }
}

/** The node through which a quorum queue is declared becomes its leader, so the load goes to the leader. */
export async function startRabbitmq(
  folder: string,
  type: QueueType,
  { nodes, variables }: Setup,
): Promise<System & { version: string }> {
  const { servers, urls } = await runRabbitmq(folder, nodes, variables)
  const probe = await connect(urls[0]!)
  await probe.close()
  return {
    name: peerOf(type),
    version: probe.connection.serverProperties.version,
    pids: Object.fromEntries(servers.map(({ pid }, i) => [`server-${i + 1}`, pid])),
    amqp: overAmqp(urls[0]!, type),
    native: null,
    compactions: () => 0,
    isCompacting: async () => false,
    stop: () => Promise.all(servers.map((server) => server.stop())),
  }
}
