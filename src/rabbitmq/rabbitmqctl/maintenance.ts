/**
 * What RabbitMQ's Cluster Operator and charts run when a pod has started or is to stop. They call some of these through
 * `rabbitmq-upgrade` and `rabbitmq-queues`, which are the same command.
 */
import { whyCritical, whyTooFew } from '../../protocol/members.ts'
import { type Call, CommandError, EXIT, misuse, type Result, type Subcommand, unavailable } from './call.ts'
import { passed } from './checks.ts'
import { membersOf } from './members.ts'

const NO_MAINTENANCE = 'Compasso has no maintenance mode'
const REPLICATED = 'Every node has every replicated queue'

const nothingToDo = (why: string, operands: Subcommand['operands'] = [0, 0]): Subcommand => ({
  operands,
  run: (call) => passed(call, why),
})

export const MAINTENANCE: Readonly<Record<string, Subcommand>> = {
  check_if_node_is_quorum_critical: { run: checkQuorum },
  await_online_quorum_plus_one: { run: awaitQuorum },
  check_if_node_is_mirror_sync_critical: nothingToDo('Compasso has no mirrors'),
  await_online_synchronized_mirror: nothingToDo('Compasso has no mirrors to wait for'),
  drain: nothingToDo(
    `${NO_MAINTENANCE}: this node serves its clients until it stops, and needs no preparation for that`,
  ),
  revive: nothingToDo(`${NO_MAINTENANCE}, and this node serves its clients`),
  rebalance: nothingToDo(`${REPLICATED}, so there is nothing to rebalance`, [0, 1]),
  post_upgrade: nothingToDo(`${REPLICATED}, so there is nothing to rebalance`),
  enable_feature_flag: nothingToDo('Compasso has no feature flags; its feature level rises by itself', [1, 1]),
  start_app: nothingToDo('This node is running already'),
  eval: { operands: [1, 1], run: evaluate },
}

async function checkQuorum(call: Call): Promise<Result> {
  const members = membersOf(call.config)
  if (members.count() === 1) return passed(call, 'This node is the only one, so the check does not apply')
  const why = whyCritical(members.count(), await members.countRunning())
  if (why !== null) throw unavailable(why)
  return passed(call, 'The cluster keeps its majority without this node')
}

/**
 * The script asks again after `timedOut`. After `unavailable` it does so only for a while, because the operator lets
 * this hook run for a week, and a node that keeps serving nobody may stop.
 */
async function awaitQuorum(call: Call): Promise<Result> {
  const members = membersOf(call.config)
  const [count, running] = [members.count(), await members.countRunning()]
  const why = whyCritical(count, running)
  if (why === null) return passed(call)
  if (running < count) throw new CommandError(EXIT.timedOut, why)
  return passed(call, `Warning: ${why}; there is no further node to wait for`)
}

/** The expressions of probes. A node that gets here serves. */
function evaluate({ config, operands: [expression = ''] }: Call): Result {
  const name = /^(\w+:\w+)\((?:node\(\))?\)\.$/.exec(expression.replace(/\s/g, ''))?.[1] ?? ''
  const answer = (value: boolean): Result => ({ lines: [String(value)], json: { value } })
  if (/^rabbit:is_(booted|running|serving)$/.test(name)) return answer(true)
  if (name === 'rabbit_nodes:reached_target_cluster_size') return answer(whyTooFew(membersOf(config)) === null)
  throw misuse('Compasso does not have Erlang; rabbitmqctl help eval lists the expressions that it answers')
}
