/** The subcommands about the cluster's members. */

import { isDoneWithin } from '../../platform/base/done-within.ts'
import type { Config } from '../../platform/config/config.ts'
import { othersOf } from '../../platform/config/peers.ts'
import { ipv4Of } from '../../platform/net/names.ts'
import { membershipIn } from '../settings/membership.ts'
import { type Call, misuse, type Result, type Subcommand } from './call.ts'
import { section } from './checks.ts'
import { readNodes, requireServing } from './condition.ts'

/** Without DNS, a missing name takes longer than a health check may. */
const LOOKUP_MS = 1000
const PROBE = /^(check_\w+|is_running|node_health_check|(cluster_)?status)$/
const WAITING = 'This node serves no clients: it waits for the other containers of its cluster'

let hasServed = false

export const CLUSTER: Readonly<Record<string, Subcommand>> = {
  cluster_status: { run: showCluster },
  join_cluster: { operands: [1, 1], run: checkJoined },
}

async function showCluster({ config, token, nodeName }: Call): Promise<Result> {
  const nodes = await readNodes({ config, token }, nodeName)
  const all = nodes.map(({ name }) => name)
  const running = nodes.filter(({ isRunning }) => isRunning).map(({ name }) => name)
  const alarms = nodes.flatMap((node) => node.alarms)
  return {
    banner: `Cluster status of node ${nodeName} ...`,
    lines: [...section('Disk Nodes', all), ...section('Running Nodes', running), ...section('Alarms', alarms)],
    json: { disk_nodes: all, running_nodes: running, alarms },
  }
}

/** A running node cannot change its cluster. */
function checkJoined({ config, nodeName, operands: [other = ''] }: Call): Result {
  const [host, own] = [other, nodeName].map((name) => name.toLowerCase().split('@').at(-1)!)
  if (othersOf(config).some((peer) => peer.host === host || peer.host.startsWith(`${host}.`)))
    return { lines: ['The node is already a member of this cluster'], json: {} }
  const peers = config.peers.length === 1 ? [host, own] : [...config.peers.map((peer) => peer.host), host]
  throw misuse(
    `this node has not joined ${other}, and shares no queue with it. Give every container PEERS=${peers.join()} (correct it so that it names them all) and the same random RABBITMQ_ERLANG_COOKIE, and create them all anew, with empty volumes`,
  )
}

/**
 * Compose and Kubernetes may start the other containers only once this one is healthy, and a majority would then never
 * come. So while too few of them exist, a probe succeeds until the node has served, and `ping` also afterwards.
 * @returns the answer of such a probe; null if the node serves
 * @throws {CommandError}
 */
export async function requireServingOrWaiting(name: string, config: Config): Promise<Result | null> {
  try {
    await requireServing(config)
    hasServed = true
    return null
  } catch (error) {
    const mayPass = name === 'ping' || (!hasServed && PROBE.test(name))
    if (!mayPass || !(await awaitsOtherContainers(config))) throw error
    return { lines: [...(name === 'ping' ? ['Ping succeeded'] : []), WAITING], json: { warnings: [WAITING] } }
  }
}

async function awaitsOtherContainers(config: Config): Promise<boolean> {
  if (!membershipIn(process.env).isMember) return false
  let running = 1
  const lookups = othersOf(config).map(async ({ host }) => (await ipv4Of(host)).length > 0 && running++)
  await isDoneWithin(Promise.all(lookups), LOOKUP_MS)
  return 2 * running <= config.peers.length
}
