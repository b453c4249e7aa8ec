/** The image's `rabbitmqctl` against real nodes. docker/rabbitmq-image has keys, users and a full disk. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { connect } from 'amqplib'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'

const SCRIPT = join(import.meta.dirname, '../../../../scripts/container/bin/rabbitmqctl')
const CHECKS = [
  ...['-q ping', 'ping -q -t 30', '-n rabbit@localhost check_running', 'status --formatter=json', 'cluster_status'],
  ...['node_health_check', 'check_local_alarms', 'check_alarms', 'check_port_connectivity', 'check_virtual_hosts'],
  ...['check_protocol_listener amqp091', 'listeners', 'alarms', 'is_running', 'list_queues'],
]
const LIMIT_MS = 60_000

const { nodes, folder, remove } = await planNodes(3, {
  ACCESS: 'open',
  RABBITMQ_DEFAULT_VHOST: 'são&',
  AMQP_DEFINITIONS: 'definitions.json',
})
const policies = [{ name: 'short', vhost: 'são&', pattern: '^a', definition: { 'max-length': 9 } }]
const [first, second, third] = nodes as [TestNode, TestNode, TestNode]

const ctl = async (line: string, { env }: TestNode = first): Promise<string> =>
  (await promisify(execFile)(SCRIPT, line.split(' '), { env: { ...process.env, ...env } })).stdout

/** @returns the status of the first node's health check, or 0 */
const health = (): Promise<number> =>
  fetch(`${first.health}/healthz`).then(
    ({ status }) => status,
    () => 0,
  )

async function assertNotReady(): Promise<void> {
  await waitFor(async () => (await health()) === 503, 'a node that is not ready', LIMIT_MS)
  for (const check of CHECKS) await assert.rejects(ctl(check), { code: 69, stdout: '', stderr: /not ready/ }, check)
}

describe('rabbitmqctl', { skip: process.platform !== 'linux' && 'the script is for Linux' }, () => {
  after(remove)

  test('no check passes before the node serves, and all pass after await_startup', async () => {
    await assert.rejects(ctl('ping'), { code: 69, stderr: /no node answers/ })
    await assert.rejects(ctl('await_startup --timeout 1'), { code: 75 })
    writeFileSync(join(folder, 'definitions.json'), JSON.stringify({ policies }))
    void first.start()
    await assertNotReady()
    assert.doesNotMatch(first.log(), /Server startup complete/)
    for (const node of [second, third]) void node.start()
    for (const node of nodes) await ctl('await_startup', node)
    await ctl('await_online_nodes 3')
    for (const check of [...CHECKS, `check_port_listener ${first.config.amqpPort}`, 'wait /a.pid']) await ctl(check)
    assert.equal(await ctl('-q ping'), 'Ping succeeded\n')
    assert.equal(first.log().match(/Server startup complete/g)?.length, 1)
  })

  test("every node lists the queues in RabbitMQ's formats", async (t) => {
    const connection = await connect(`${first.amqp}/${encodeURIComponent('são&')}`)
    t.after(() => connection.close())
    const channel = await connection.createConfirmChannel()
    await channel.assertQueue('a"ção', { maxLength: 5 })
    await channel.assertQueue('b\n', { exclusive: true, durable: false })
    for (const queue of ['a"ção', 'a"ção', 'a"ção']) channel.sendToQueue(queue, Buffer.from('x'))
    await channel.waitForConfirms()
    await channel.get('a"ção')
    const list = (words: string): Promise<string> => ctl(`list_queues -p são& ${words}`)
    const plain = /^Timeout: 60.0 seconds ...\nListing queues for vhost são& ...\nname\tmessages\na"ção\t3\nb.*\t0\n$/
    for (const node of nodes) assert.match(await ctl('--vhost são& list_queues', node), plain)
    assert.equal(await list('-s messages_ready,messages_unacknowledged durable'), '2\t1\ttrue\n0\t0\tfalse\n')
    await channel.assertQueue('=1+1')
    assert.match(await list('name --formatter csv'), /^"'=1\+1"$/m)
    await channel.deleteQueue('=1+1')
    assert.equal(await list('arguments --formatter csv'), '"arguments"\n"[{""x-max-length"",5}]"\n"[]"\n')
    assert.deepEqual(JSON.parse(await list('--formatter json'))[0], { name: 'a"ção', messages: 3 })
    assert.equal(await list('-s policy operator_policy'), 'short\t\n\t\n')
    assert.match(await list('--formatter pretty_table'), /│ a"ção +│ 3 +│/)
    assert.equal(await ctl('-q list_queues'), '')
  })

  test('what it cannot do or find is named', async () => {
    for (const [line, code, stderr] of [
      ['check_port_listener 1', 69, /no listener has the port 1;/],
      ['check_protocol_listener mqtt', 69, /mqtt/],
      ['check_port_listener', 64, /needs an argument/],
      ['set_parameter shovel a {}', 64, /set_parameter.*no shovels/],
      ['close_all_connections why', 64, /compasso amqp close/],
      ['list_vhosts memory', 64, /no column "memory"/],
      ['add_vhost a -n rabbit@another', 64, /container of "another"/],
      ['constructor', 64, /compasso doctor/],
      ['ping --quite', 64, /--quite/],
      ['ping -t soon', 64, /--timeout/],
      ['ping -n rabbit@another', 64, /container of "another"/],
      ['list_queues memory', 64, /no column "memory"/],
      ['list_queues -p none', 64, /no virtual host/],
      ['list_queues --formatter erlang', 64, /only table/],
    ] as const)
      await assert.rejects(ctl(line), { code, stderr }, line)
  })

  test('a listener that is low on memory is an alarm', async () => {
    const connection = (await connect(first.amqp)).on('error', () => {})
    const channel = await connection.createChannel()
    const { queue } = await channel.assertQueue('', { autoDelete: true, durable: false })
    const blocked = once(connection, 'blocked').then(() => true)
    do channel.sendToQueue(queue, Buffer.alloc(1 << 20))
    while (!(await Promise.race([blocked, channel.checkQueue(queue).then(() => false)])))
    await waitFor(async () => (await ctl('alarms')).includes('Memory alarm'), 'the alarm', LIMIT_MS)
    assert.match(await ctl('-s list_connections state'), /^blocked$/m)
    for (const node of nodes) await assert.rejects(ctl('check_alarms', node), { code: 69, stderr: /Memory alarm/ })
  })

  test('a node that hangs or has lost the majority fails', async () => {
    process.kill(third.pid(), 'SIGSTOP')
    await assert.rejects(ctl('ping -t 1', third), { code: 75 })
    await Promise.all([second.end('SIGKILL'), third.end('SIGKILL')])
    await assertNotReady()
  })
})
