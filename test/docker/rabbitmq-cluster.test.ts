/** The containers of a RabbitMQ cluster, with only the image changed. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, describe, type TestContext, test } from 'node:test'
import { type ConfirmChannel, connect } from 'amqplib'
import { freePorts } from '../support/cluster/ports.ts'
import { waitFor } from '../support/wait.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, dataDir, compose } = await createProject('cluster')
const HOSTS = ['mq-0', 'mq-1', 'mq-2']
const LIST = HOSTS.map((host, at) => `cluster_formation.classic_config.nodes.${at + 1} = rabbit@${host}\n`).join('')
const PORTS = 'listeners.tcp.default = 5673\nmanagement.tcp.port = 15673\n'
const QUORUM = { arguments: { 'x-queue-type': 'quorum' } }

let teams = 0

/** A Compose file for RabbitMQ. In a chain, each service waits for the health of the one before it. */
async function createTeam(t: TestContext, { isChain = false } = {}) {
  const project = `${name}-${++teams}`
  const [folder, ports] = [join(dataDir, project), await freePorts(2 * HOSTS.length)]
  const run = (...words: string[]): Promise<string> =>
    compose('--project-name', project, '--file', join(folder, 'compose.json'), ...words)
  mkdirSync(folder)
  t.after(() => run('down', '--volumes', '--timeout=0'))
  const exec = (host: string, line: string): Promise<string> => run('exec', '-T', host, ...line.split(' '))
  return {
    run,
    exec,
    ports,
    write(conf: string, variables = {}, ofLater = {}): void {
      const serviceOf = (host: string, at: number): object => ({
        image: name,
        hostname: host,
        environment: {
          RABBITMQ_DEFAULT_USER: 'app',
          RABBITMQ_DEFAULT_PASS: 'secret',
          RABBITMQ_ERLANG_COOKIE: 'HZKVNTRQBWYGMDJXCLPF',
          ...variables,
          ...(at > 0 && ofLater),
        },
        ports: [`127.0.0.1:${ports[at]}:5673`, `127.0.0.1:${ports[HOSTS.length + at]}:15673`],
        volumes: [`${host}:/var/lib/rabbitmq`, './rabbitmq.conf:/etc/rabbitmq/rabbitmq.conf:ro'],
        healthcheck: {
          test: 'rabbitmq-diagnostics -q ping && rabbitmqctl status',
          interval: '2s',
          timeout: '10s',
          retries: 90,
        },
        ...(isChain && at > 0 && { depends_on: { [HOSTS[at - 1]!]: { condition: 'service_healthy' } } }),
      })
      const services = Object.fromEntries(HOSTS.map((host, at) => [host, serviceOf(host, at)]))
      const volumes = Object.fromEntries(HOSTS.map((host) => [host, {}]))
      writeFileSync(join(folder, 'rabbitmq.conf'), PORTS + conf)
      writeFileSync(join(folder, 'compose.json'), JSON.stringify({ services, volumes }))
    },
    async up(): Promise<void> {
      await run('up', '--detach')
      for (const host of HOSTS) await exec(host, 'rabbitmqctl await_online_nodes 3 --timeout 180')
    },
    async open(at: number): Promise<ConfirmChannel> {
      const connection = await connect(`amqp://app:secret@127.0.0.1:${ports[at]}`)
      connection.on('error', () => {})
      t.after(() => connection.close().catch(() => {}))
      return (await connection.createConfirmChannel()).on('error', () => {})
    },
  }
}

async function send(channel: ConfirmChannel, ...texts: string[]): Promise<void> {
  await channel.assertQueue('orders', QUORUM)
  for (const text of texts) channel.sendToQueue('orders', Buffer.from(text), { persistent: true })
  await channel.waitForConfirms()
}

async function drain(channel: ConfirmChannel): Promise<string[]> {
  const texts: string[] = []
  for (let message = await channel.get('orders'); message; message = await channel.get('orders')) {
    texts.push(String(message.content))
    channel.ack(message)
  }
  return texts
}

describe("in place of RabbitMQ's cluster", () => {
  before(() => compose('build', 'ref'))

  test('three containers are one broker, and lose nothing when one is killed and its volume is lost', async (t) => {
    const { run, exec, ports, write, up, open } = await createTeam(t)
    write(LIST)
    await up()
    const sent: string[] = []
    for (const at of HOSTS.keys()) {
      const texts = Array.from({ length: 10 }, (_, number) => `${at}.${number}`)
      await send(await open(at), ...texts)
      sent.push(...texts)
      const headers = { authorization: `Basic ${btoa('app:secret')}` }
      assert.equal((await fetch(`http://127.0.0.1:${ports[3 + at]}/api/queues/%2F/orders`, { headers })).status, 200)
      await assert.rejects(connect(`amqp://127.0.0.1:${ports[at]}`), /403/)
    }
    assert.match(await exec('mq-1', 'rabbitmqctl join_cluster rabbit@mq-0'), /already a member/)
    for (const port of [5672, 5673]) await exec('mq-1', `rabbitmq-diagnostics check_port_listener ${port}`)
    assert.match(await exec('mq-1', 'compasso queues'), /orders/)

    // The first node has the membership service, and a publisher is in full flow.
    const busy = await open(1)
    const confirmed: string[] = []
    const flow = (async () => {
      for (let number = 0; ; number++) await send(busy, `busy.${number}`).then(() => confirmed.push(`busy.${number}`))
    })().catch(() => {})
    await waitFor(() => confirmed.length >= 20, 'some confirms', MINUTE_MS)
    await run('kill', 'mq-0')
    const mayLogIn = (): Promise<boolean> =>
      open(2)
        .then((one) => send(one))
        .then(
          () => true,
          () => false,
        )
    await waitFor(mayLogIn, 'a login after the kill', MINUTE_MS, 500)
    await busy.close().catch(() => {})
    await flow
    await send(await open(2), 'after')
    const status = JSON.parse(await exec('mq-2', 'rabbitmqctl cluster_status --formatter json'))
    assert.deepEqual([status.disk_nodes.length, status.running_nodes], [3, ['rabbit@mq-2', 'rabbit@mq-1']])

    await run('run', '--rm', '--entrypoint=rm', 'mq-0', '-r', '/var/lib/rabbitmq/compasso')
    await up()
    // The last publish may have been stored without its confirm.
    const received = (await drain(await open(0))).filter((text) => text !== `busy.${confirmed.length}`)
    assert.deepEqual(received, [...sent, ...confirmed, 'after'])
  })

  test("containers that wait for each other's health form a cluster, and start again", async (t) => {
    const { run, write, up, open } = await createTeam(t, { isChain: true })
    write(LIST)
    await run('up', '--detach', 'mq-0')
    await run('exec', '-T', 'mq-0', 'rabbitmqctl', 'await_startup')
    await send(await open(0), 'alone')
    await up()
    await send(await open(2), 'together')
    await run('down')
    await up()
    assert.deepEqual(await drain(await open(1)), ['alone', 'together'])
  })

  test('a container without users joins no cluster that has some, but those without any form one', async (t) => {
    const { run, ports, write, up } = await createTeam(t)
    const none = { RABBITMQ_DEFAULT_USER: '', RABBITMQ_DEFAULT_PASS: '' }
    const logs = (text: string): Promise<unknown> =>
      waitFor(async () => (await run('logs', 'mq-1')).includes(text), text, MINUTE_MS, 500)
    write(LIST, {}, none)
    await run('up', '--detach', 'mq-1', 'mq-2')
    await logs('mq-0 does not answer')
    await run('up', '--detach')
    await logs('mq-0 checks logins, but this container would admit anybody')
    await assert.rejects(connect(`amqp://127.0.0.1:${ports[1]}`))
    write(LIST, none)
    await up()
    await (await connect(`amqp://127.0.0.1:${ports[1]}`)).close()
  })

  test('with another discovery, later containers stop, and their line makes the cluster', async (t) => {
    const { run, exec, write, up, open } = await createTeam(t)
    const conf = 'cluster_formation.peer_discovery_backend = k8s'
    write(conf)
    await run('up', '--detach', 'mq-0')
    const { code, stdout, stderr } = await run('run', '--rm', 'mq-1').catch((error) => error)
    assert.equal(code, 1)
    await exec('mq-0', 'rabbitmqctl await_startup')
    await send(await open(0), 'early')
    write(conf, { PEERS: /PEERS=(\S+)/.exec(stdout + stderr)![1] })
    await up()
    assert.deepEqual(await drain(await open(2)), ['early'])
  })

  test('a volume that has run alone does not start with a list, and keeps its messages without it', async (t) => {
    const { run, exec, write, open } = await createTeam(t)
    const startAlone = async (): Promise<ConfirmChannel> => {
      write('')
      await run('up', '--detach', '--force-recreate', 'mq-1')
      await exec('mq-1', 'rabbitmqctl await_startup')
      return open(1)
    }
    await send(await startAlone(), 'before')
    await run('stop')
    write(LIST)
    const { code, stdout, stderr } = await run('run', '--rm', 'mq-1').catch((error) => error)
    assert.equal(code, 1)
    assert.match(stdout + stderr, /separate broker.*To run alone/)
    assert.deepEqual(await drain(await startAlone()), ['before'])
    await assert.rejects(exec('mq-1', 'rabbitmqctl join_cluster rabbit@mq-0'), { code: 64, stderr: /PEERS=mq-0,mq-1 / })
  })
})
