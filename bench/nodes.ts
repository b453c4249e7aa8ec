/** Runs a cluster of nodes for the benchmark, each as its image does: with its flags, a console and a listener. */

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { ListenerHealth } from '../src/protocol/listener-health.ts'
import { HEALTH_OFFSETS } from '../src/protocol/ports.ts'
import { planNodes, type TestNode } from '../test/support/cluster/nodes.ts'
import { programFolderIn } from '../test/support/programs/paths.ts'
import { atEnd } from './cleanup.ts'
import { areFilesEqual, type Cluster, type Version } from './cluster.ts'
import { until } from './until.ts'

export type NodeCluster = Cluster & {
  nodes: readonly TestNode[]
  /** How many the first node has applied. */
  compactions(): number
}

export async function createNodes(
  { name, root }: Version,
  count: number,
  extra: Record<string, string> = {},
): Promise<NodeCluster> {
  const launch = pathToFileURL(join(programFolderIn(root, 'cluster'), 'launch.js')).href
  const { MALLOC_ENV, V8_FLAGS }: typeof import('../src/run/launcher/launch.ts') = await import(launch)
  const variables = { ...MALLOC_ENV, NODE_ENV: 'production', LOG_FORMAT: 'json', LOG_LEVEL: 'info', ...extra }
  const { nodes, folder, remove } = await planNodes(count, variables, V8_FLAGS, join(root, 'dist/src/cli/main.js'))
  atEnd(remove)
  const dataDir = join(folder, 'data')
  for (const { env } of nodes) env.DATA_DIR = dataDir
  const servers = nodes.map((_, index) => `server-${index + 1}`)
  const nodeOf = (server: string): TestNode => nodes[servers.indexOf(server)]!
  const isReady = (server: string): Promise<boolean> =>
    fetch(`${nodeOf(server).health}/healthz`).then(
      ({ ok }) => ok,
      () => false,
    )
  const becomesWhole = (): Promise<void> =>
    until(async () => (await Promise.all(servers.map(isReady))).every(Boolean), 'the nodes did not become ready')
  const { brokerUrls, proxyOutUrls, proxyInUrls } = nodes[0]!.config
  return {
    name,
    driver: join(import.meta.dirname, 'drivers/compasso.js'),
    target: {
      root,
      broker: brokerUrls[0]!,
      brokers: brokerUrls,
      proxy: proxyOutUrls[0]!,
      proxyIn: proxyInUrls[0]!,
      keysDir: join(dataDir, 'keys'),
      key: undefined,
    },
    dataDir,
    nodes,
    servers,
    pids: () => Object.fromEntries(servers.map((server) => [server, nodeOf(server).pid()])),
    async start() {
      const lengths = nodes.map((node) => node.log().length)
      let ended: TestNode | undefined
      for (const node of nodes) void node.start().then(() => (ended ??= node))
      // Asking their health ports again and again would lengthen a measured start.
      await until(
        async () => ended !== undefined || nodes.every((node, i) => node.log().includes('node ready', lengths[i])),
        'the nodes did not start',
      )
      if (ended !== undefined) throw new Error(`a node of ${name} has ended at its start:\n${ended.log().slice(-2000)}`)
    },
    stop: async () => void (await Promise.all(nodes.map((node) => node.end()))),
    isReady,
    healthUrl: (server) => `http://127.0.0.1:${nodeOf(server).config.healthPort + HEALTH_OFFSETS.server}/healthz`,
    amqpUrl: () => findActiveListener(nodes),
    becomesWhole,
    newestView: () => Math.max(...nodes.flatMap((node) => node.log().match(/(?<="view":)\d+/g) ?? []).map(Number)),
    compactions: () => nodes[0]!.log().match(/"(switched to|rebased on) a cut"/g)?.length ?? 0,
    async expose({ withRef }, server) {
      await becomesWhole()
      const struck = nodes[withRef ? 0 : server % count]!
      const repair = async (): Promise<void> => {
        await struck.end('SIGKILL')
        void struck.start()
        await becomesWhole()
      }
      return { pids: [struck.pid()], repair }
    },
    filesAreEqual: () => areFilesEqual(dataDir),
  }
}

/** A standby would pass every byte on, whereas RabbitMQ's clients connect to the queue's leader. */
async function findActiveListener(nodes: readonly TestNode[]): Promise<string> {
  for (const { config, amqp } of nodes) {
    const response = await fetch(`http://127.0.0.1:${config.healthPort + HEALTH_OFFSETS.listener}/healthz`)
    if (((await response.json()) as ListenerHealth).standing === 'active') return amqp
  }
  throw new Error('no node has the active listener')
}
