/** The image among what surrounds RabbitMQ's and Bitnami's: charts, probes, Dockerfiles, and an application's variables. */
import assert from 'node:assert/strict'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { afterEach, before, test } from 'node:test'
import amqplib from 'amqplib'
import { waitFor } from '../support/wait.ts'
import { runScript } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

/** The image, the container and its volume all have this name. */
const { name, dataDir, env, docker, compose } = await createProject('surroundings')
const [AMQP, METRICS] = [env.AMQP_HOST_PORT, env.HTTP_HOST_PORT]

const variables = (all: Record<string, string>): string[] =>
  Object.entries(all).map(([key, value]) => `--env=${key}=${value}`)
const log = (): Promise<string> => runScript(`docker logs ${name} 2>&1`, {})
const inside = (script: string): Promise<string> => docker('exec', name, 'bash', '-ec', script)
const scrape = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${METRICS}${path}`)

/** @returns a new folder with these files, which every user may change */
function folderWith(folder: string, files: Record<string, string> = {}): string {
  const top = join(dataDir, folder)
  mkdirSync(top, { recursive: true })
  chmodSync(top, 0o777)
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, path)), { recursive: true })
    writeFileSync(join(top, path), text, { mode: 0o755 })
  }
  return top
}

async function start(
  options: string[],
  { image = name, metricsPort = 15692, command = [] as string[] } = {},
): Promise<void> {
  await docker('rm', '--force', name)
  const ports = [`${AMQP}:5672`, `${METRICS}:${metricsPort}`].map((pair) => `--publish=127.0.0.1:${pair}`)
  await docker('run', '--detach', `--name=${name}`, '--health-interval=1s', ...ports, ...options, image, ...command)
  const isHealthy = async (): Promise<boolean> => {
    const state = await docker('container', 'inspect', '--format={{.State.Status}} {{.State.Health.Status}}', name)
    if (state.startsWith('exited')) assert.fail(await log())
    return state.trim() === 'running healthy'
  }
  await waitFor(isHealthy, 'a healthy container', 2 * MINUTE_MS, 500).catch(async () => assert.fail(await log()))
}

/** Adds a message to a queue, from outside the container. @returns how many it had before */
async function send(login: string, vhost = ''): Promise<number> {
  const connection = (await amqplib.connect(`amqp://${login}@127.0.0.1:${AMQP}/${vhost}`)).on('error', () => {})
  const channel = await connection.createConfirmChannel()
  const { messageCount } = await channel.assertQueue('orders')
  channel.sendToQueue('orders', Buffer.from('tea'), { persistent: true })
  await channel.waitForConfirms()
  await connection.close()
  return messageCount
}

const assertRefused = (login: string): Promise<void> => assert.rejects(send(login), /ACCESS.REFUSED/)

before(() => compose('build', 'ref'))
afterEach(() => docker('rm', '--force', name).then(() => docker('volume', 'rm', '--force', name)))

test("Bitnami's Compose file: its login, its volume, and the tools of its probes", async () => {
  const login = variables({ RABBITMQ_USERNAME: 'app', RABBITMQ_PASSWORD: 'secret' })
  const service = [...login, `--volume=${name}:/bitnami/rabbitmq/mnesia`]
  await start(service)
  await send('app:secret')
  for (const other of ['guest:guest', 'user:bitnami']) await assertRefused(other)
  const url = 'http://app:secret@127.0.0.1:15672/api/health/checks/local-alarms'
  await inside(`curl -f ${url}; wget -qO- ${url}; nc -z localhost 5672; /opt/bitnami/scripts/rabbitmq/healthcheck.sh`)
  assert.match(await (await scrape('/metrics')).text(), /^rabbitmq_queue_messages_ready 1$/m)
  assert.equal((await scrape('/metrics/per-object')).status, 401)
  await start(service)
  assert.equal(await send('app:secret'), 1)
  assert.match(await inside('compasso queues'), /orders/)
})

test("Bitnami's default user, further virtual hosts and scripts are for a new volume only", async () => {
  const scripts = folderWith('scripts', { 'more/1.sh': 'rabbitmqctl add_vhost scripted; echo the script has run' })
  const service = [`--volume=${name}:/bitnami`, `--volume=${scripts}:/docker-entrypoint-initdb.d`, '--user=1001']
  await start([...service, '--env=RABBITMQ_VHOSTS=shop mail'])
  for (const vhost of ['', 'shop', 'mail']) await send('user:bitnami', vhost)
  assert.match(await log(), /password bitnami.*the script has run/s)
  assert.match(await inside('rabbitmqctl list_vhosts'), /scripted/)
  await start(service)
  assert.equal(await send('user:bitnami', 'shop'), 1)
  assert.doesNotMatch(await log(), /password bitnami|the script has run/)
})

const CONFIGURATION = `default_user = user
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
loopback_users.user = false
prometheus.tcp.port = 9419
`

test("a pod of Bitnami's chart, with secrets, a read-only root, and definitions in place of /app", async () => {
  const limits = ['--user=1001:1001', '--read-only', '--cap-drop=ALL', '--memory=384m', '--hostname=broker-0']
  const empty = folderWith('empty')
  const prepare = '. /opt/bitnami/scripts/liblog.sh; info copying; cp -r /opt/bitnami/rabbitmq/plugins/ /empty/plugins'
  await docker('run', '--rm', ...limits, `--volume=${empty}:/empty`, '--entrypoint=/bin/bash', name, '-ec', prepare)
  const home = '/opt/bitnami/rabbitmq'
  const volume = folderWith('volume')
  const pod = (conf: string): string[] => [
    ...limits,
    ...['/tmp', ...['etc/rabbitmq', 'var/lib/rabbitmq', '.rabbitmq'].map((path) => `${home}/${path}`)].map(
      (path) => `--tmpfs=${path}:mode=777`,
    ),
    `--volume=${empty}/plugins:${home}/plugins`,
    `--volume=${volume}:${home}/.rabbitmq/mnesia`,
    `--volume=${folderWith('secrets', { password: 'secret', cookie: 'cookie' })}:${home}/secrets:ro`,
    `--volume=${folderWith('conf', { 'rabbitmq.conf': conf })}:/bitnami/rabbitmq/conf:ro`,
    ...variables({
      RABBITMQ_USERNAME: 'user',
      RABBITMQ_PASSWORD_FILE: `${home}/secrets/password`,
      RABBITMQ_ERL_COOKIE_FILE: `${home}/secrets/cookie`,
      RABBITMQ_SECURE_PASSWORD: 'yes',
      RABBITMQ_NODE_NAME: 'rabbit@broker-0.broker-headless.default.svc.cluster.local',
      RABBITMQ_MNESIA_DIR: `${home}/.rabbitmq/mnesia/rabbit@broker-0`,
      RABBITMQ_PLUGINS: 'rabbitmq_management, rabbitmq_peer_discovery_k8s, rabbitmq_prometheus',
      BROKER_PORT: 'tcp://10.0.0.7:5672',
    }),
  ]
  await start(pod(CONFIGURATION), { metricsPort: 9419 })
  await send('user:secret')
  await assertRefused('guest:guest')
  for (const check of ['virtual-hosts', 'local-alarms'])
    await inside(`curl -f --user user:$(<$RABBITMQ_PASSWORD_FILE) 127.0.0.1:15672/api/health/checks/${check}`)
  assert.match(await (await scrape('/metrics/per-object')).text(), /^rabbitmq_queue_messages\{.*"orders"\} 1$/m)
  await inside('/opt/bitnami/scripts/rabbitmq/nodeshutdown.sh -t 120 -d false')
  await docker('stop', name)

  // For the pod's fsGroup, Kubernetes opens every file to that group at each start.
  await runScript(`chmod -R g+rwX ${volume}`, {})
  const definitions = {
    users: [{ name: 'shop', password: 'tea', tags: [] }],
    permissions: [{ user: 'shop', vhost: '/', configure: '.*', write: '.*', read: '.*' }],
  }
  const secret = folderWith('definitions', { 'load_definition.json': JSON.stringify(definitions) })
  const loading = ['--env=RABBITMQ_LOAD_DEFINITIONS=yes', `--volume=${secret}:/app:ro`]
  await start([...pod(`${CONFIGURATION}load_definitions = /app/load_definition.json`), ...loading])
  assert.equal(await send('shop:tea'), 1)
  await inside('rabbitmq-diagnostics -q check_running && rabbitmq-diagnostics -q check_local_alarms')
})

test("an application's variables stop neither the node nor its commands, and a usable one keeps its meaning", async () => {
  const url = 'amqp://app:secret@rabbitmq:5672/'
  const foreign = {
    AMQP_URL: url,
    BROKER_URL: url,
    BROKER_PORT: '5672',
    HEALTH_PORT: ':8081',
    LOG_FORMAT: 'console',
    SERVER_NAME: ':80',
    DATA_DIR: '/srv/uploads',
    NODE_OPTIONS: '--require ./tracing.js',
  }
  const login = { RABBITMQ_DEFAULT_USER: 'app', RABBITMQ_DEFAULT_PASS: 'secret', RABBITMQ_PASSWORD: 'other' }
  const service = [`--volume=${name}:/var/lib/rabbitmq`, ...variables(login)]
  await start([...service, ...variables({ ...foreign, HTTP_PORT: '3000' })])
  await send('app:secret')
  const told = await log()
  for (const variable of Object.keys(foreign)) assert.match(told, new RegExp(`warning: ${variable} is ignored`))
  assert.doesNotMatch(told, /secret@/)
  assert.match(await inside('curl -f localhost:3000/healthz; compasso queues; rabbitmqctl list_queues'), /^orders\t1$/m)

  await start([...service, '--env=BROKER_URL=kafka:9092'])
  assert.equal(await send('app:secret'), 1)
  await assert.rejects(start([...service, '--env=ACCESS=key']), /ACCESS must be keys, passwords or open/)
})

test('of two volumes, the data goes to mnesia', async () => {
  const service = ['--tmpfs=/var/lib/rabbitmq', `--volume=${name}:/var/lib/rabbitmq/mnesia`]
  await start(service)
  await send('guest:guest')
  await start(service)
  assert.equal(await send('guest:guest'), 1)
})

test('a chart may run rabbitmq-server start, and mount its probe beside the tools', async () => {
  const probe = join(folderWith('probes', { check: '#!/bin/sh\nrabbitmqctl -q ping\n' }), 'check')
  const mount = `--volume=${probe}:/opt/bitnami/rabbitmq/sbin/rabbitmq-health-check`
  await start([mount], { command: ['rabbitmq-server', 'start'] })
  assert.equal(await send('guest:guest'), 0)
  await start([mount], { command: ['sh', '-c', 'exec rabbitmq-server start'] })
  await docker('exec', name, 'sh', '-c', 'rabbitmq-health-check')
})

const OF_OPERATOR = `queue_master_locator = min-masters
disk_free_limit.absolute = 2GB
cluster_partition_handling = pause_minority
cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s
cluster_formation.k8s.host = kubernetes.default
cluster_formation.target_cluster_size_hint = 1
cluster_name = shop
auth_mechanisms.1 = PLAIN
`

test("a pod of RabbitMQ's Cluster Operator, with its files, its probe and its commands", async () => {
  const files = {
    '10-operatorDefaults.conf': OF_OPERATOR,
    '11-default_user.conf': 'default_user = u\ndefault_pass = p\n',
  }
  const plugins = 'rabbitmq_peer_discovery_k8s rabbitmq_prometheus rabbitmq_management'
  const pod = [
    ...['--user=999:0', '--read-only', '--cap-drop=ALL', '--hostname=shop-server-0'],
    `--volume=${folderWith('home', { '.erlang.cookie': 'QWERTYUIOPASDFGHJKLZ' })}:/var/lib/rabbitmq`,
    `--volume=${folderWith('persistence')}:/var/lib/rabbitmq/mnesia`,
    `--volume=${folderWith('operator', { enabled_plugins: `[${plugins.replaceAll(' ', ',')}].` })}:/operator`,
    `--volume=${folderWith('conf.d', files)}:/etc/rabbitmq/conf.d:ro`,
    ...variables({
      RABBITMQ_ENABLED_PLUGINS_FILE: '/operator/enabled_plugins',
      RABBITMQ_NODENAME: 'rabbit@shop-server-0.shop-nodes.default',
    }),
  ]
  await start(pod)
  await send('u:p')
  await inside(`curl -f 127.0.0.1:15672/api/health/checks/reached-target-cluster-size
    rabbitmqctl enable_feature_flag all; rabbitmqctl -s list_feature_flags name state stability
    rabbitmq-plugins set ${plugins}; rabbitmq-queues rebalance all
    for hook in await_online_quorum_plus_one await_online_synchronized_mirror drain; do
      rabbitmq-upgrade $hook -t 604800
    done
    curl -f --anyauth -u u:p 127.0.0.1:15672/api/overview; wget -qO- --user=u --password=p 127.0.0.1:15672/api/overview`)
  assert.doesNotMatch(await log(), /are not read/)
  await start(pod)
  assert.equal(await send('u:p'), 1)
})

const DOCKERFILE = `FROM ${name}
RUN apk update && apk add --no-cache --virtual .tools curl jq=1.7-r0
COPY --chown=rabbitmq:rabbitmq delay.ez $RABBITMQ_HOME/plugins/
RUN rabbitmq-plugins enable --offline rabbitmq_delayed_message_exchange rabbitmq_prometheus rabbitmq_peer_discovery_k8s
COPY init.sh user.json /
CMD ["./init.sh"]
`
const INIT = `#!/bin/sh
RABBITMQ_DEFAULT_USER=$(jq -r .name user.json) RABBITMQ_DEFAULT_PASS=secret exec docker-entrypoint.sh rabbitmq-server
`

test("a Dockerfile for RabbitMQ's image, with apk, plug-ins and a relative script", async (t) => {
  const image = `${name}-derived`
  const files = { Dockerfile: DOCKERFILE, 'init.sh': INIT, 'user.json': '{"name":"app"}', 'delay.ez': '' }
  await docker('build', '--tag', image, folderWith('build', files))
  t.after(() => docker('image', 'rm', '--force', image))
  await start([], { image })
  await send('app:secret')
  const detailed = await scrape('/metrics/detailed?family=queue_coarse_metrics')
  assert.match(await detailed.text(), /^rabbitmq_detailed_queue_messages\{.*"orders"\} 1$/m)
  for (const plugin of ['shovel', 'federation_management', 'stream', 'web_stomp', 'amqp1_0'])
    await assert.rejects(inside(`rabbitmq-plugins enable rabbitmq_${plugin}`), { stderr: new RegExp(plugin) })
})
