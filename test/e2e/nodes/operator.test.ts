/** What RabbitMQ's Cluster Operator and monitors ask of real nodes. docker/surroundings has the operator's pod. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { MEMBERSHIP } from '../../../src/rabbitmq/settings/membership.ts'
import { PYTHON } from '../../support/clients/python-package.ts'
import { makeCertificate, SERVER } from '../../support/cluster/certificates.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { temporaryFolder } from '../../support/temporary.ts'
import { waitFor } from '../../support/wait.ts'
import { NOT_LINUX, shell, startManaged } from './tools.ts'

const skip = NOT_LINUX
const SIZE = "rabbitmqctl eval 'rabbit_nodes:reached_target_cluster_size().'"
const ofSize = (targetSize: number) => ({ [MEMBERSHIP]: JSON.stringify({ targetSize }) })

/** @returns the status and the body */
async function check({ config }: TestNode, name: string, login: string | null = 'guest:guest'): Promise<string> {
  const headers = login === null ? {} : { authorization: `Basic ${btoa(login)}` }
  const response = await fetch(`http://127.0.0.1:${config.managementPort}/api/health/checks/${name}`, { headers })
  return `${response.status} ${await response.text()}`
}

test('a single node passes all checks and hooks', { skip }, async (t) => {
  const { node, folder } = await startManaged(t)
  for (const name of ['reached-target-cluster-size', 'below-node-connection-limit/'])
    assert.equal(await check(node, name, null), '200 {"status":"ok"}')
  for (const name of [
    'node-is-quorum-critical',
    'certificate-expiration/1/months',
    'metadata-store/initialized/with-data',
    'quorum-queues-without-elected-leaders/all-vhosts/',
    'quorum-queues-without-elected-leaders/vhost/%2F/pattern/.*',
  ]) {
    assert.match(await check(node, name), /^200 \{"status":"ok"/, name)
    assert.match(await check(node, name, null), /^401/, name)
  }
  assert.match(await check(node, 'certificate-expiration/1/constructor'), /^400.*days, weeks/)
  const script = `set -e
    test true = "$(${SIZE})"
    test -z "$(rabbitmqctl -s list_feature_flags name state stability)"
    rabbitmqctl enable_feature_flag all
    rabbitmqctl set_cluster_name shop
    rabbitmqctl rebalance all --vhost-pattern '.*'
    rabbitmqctl check_if_node_is_quorum_critical
    for hook in await_online_quorum_plus_one await_online_synchronized_mirror drain; do rabbitmqctl $hook -t 604800; done`
  const { code, stdout, stderr } = await shell(script, node.env, folder)
  assert.equal(code, 0, stderr)
  assert.match(stdout, /no feature flags.*nothing to rebalance.*only one.*no mirrors.*no maintenance mode/s)
  assert.match(stderr, /set_cluster_name has no effect/)
  assert.equal((await shell("rabbitmqctl eval 'rabbit:stop().'", node.env, folder)).code, 64)
  for (const line of ['rabbitmqctl help set_permissions', 'rabbitmqctl set_permissions --help'])
    assert.match((await shell(line, node.env, folder)).stdout, /^Usage: .* USER CONFIGURE WRITE READ\n.*Example/s)
})

test('a node that runs alone has not reached a size of three', { skip }, async (t) => {
  const { node, folder } = await startManaged(t, ofSize(3))
  assert.match(await check(node, 'reached-target-cluster-size', null), /^503.*1 of 3 nodes/)
  assert.equal((await shell(SIZE, node.env, folder)).stdout, 'false\n')
})

test('the hook before a stop waits until the majority can spare its node', { skip }, async (t) => {
  const { nodes, folder, start, remove } = await planNodes(3, {
    ACCESS: 'open',
    AMQP_MANAGEMENT_PORT: '5673',
    ...ofSize(3),
  })
  t.after(remove)
  await start()
  const [first, second, third] = nodes as [TestNode, TestNode, TestNode]
  const ctl = (words: string) => shell(`rabbitmqctl ${words}`, second.env, folder)
  assert.equal((await ctl('await_online_nodes 3')).code, 0)
  for (const node of nodes) assert.match(await check(node, 'reached-target-cluster-size', null), /^200/)
  assert.match(await check(second, 'node-is-quorum-critical'), /^200/)

  await first.end()
  const isServing = async (): Promise<boolean> => (await check(second, 'virtual-hosts').catch(String)).startsWith('200')
  await waitFor(isServing, 'two nodes to serve', 60_000)
  assert.match(await check(second, 'reached-target-cluster-size', null), /^200/)
  assert.match(await check(second, 'node-is-quorum-critical'), /^503.*2 of 3 nodes/)
  assert.equal((await ctl('check_if_node_is_quorum_critical')).code, 69)
  assert.equal((await ctl('await_online_quorum_plus_one -t 2')).code, 75)
  const waiting = ctl('await_online_quorum_plus_one -t 604800')
  // A node serves nobody for a moment in each change of view, also in that which the returning node may cause.
  process.kill(third.pid(), 'SIGSTOP')
  await waitFor(async () => (await ctl('check_running')).code === 69, 'the majority to be lost', 60_000)
  assert.equal((await ctl('await_online_quorum_plus_one -t 1')).code, 75)
  process.kill(third.pid(), 'SIGCONT')
  void first.start()
  const { code, stderr } = await waiting
  assert.equal(code, 0, stderr)

  await Promise.all([first.end('SIGKILL'), third.end('SIGKILL')])
  assert.equal((await ctl('await_online_quorum_plus_one -t 604800')).code, 69)
})

test('a plug-in for exchanges costs a warning, and one for a protocol is refused', { skip }, async (t) => {
  const plugins = (words: string) => shell(`rabbitmq-plugins ${words}`, {}, temporaryFolder(t))
  const { code, stderr } = await plugins('set rabbitmq_management rabbitmq_consistent_hash_exchange')
  assert.equal(code, 0)
  assert.match(stderr, /not have the plug-in rabbitmq_consistent_hash_exchange/)
  for (const words of ['is_enabled rabbitmq_consistent_hash_exchange', 'set rabbitmq_management rabbitmq_stomp'])
    assert.equal((await plugins(words)).code, 64)
})

const LOG_IN = `
import sys, urllib.request as u
url, realm = sys.argv[1:]
passwords = u.HTTPPasswordMgrWithDefaultRealm()
passwords.add_password(realm or None, url, 'guest', 'guest')
print(u.build_opener(u.ProxyHandler({}), u.HTTPBasicAuthHandler(passwords)).open(url).status)`

test("the only challenge has Compasso's realm", { skip }, async (t) => {
  const url = `http://127.0.0.1:${(await startManaged(t)).port}/api/overview`
  assert.equal((await fetch(url)).headers.get('www-authenticate'), 'Basic realm="Compasso"')
  for (const realm of ['Compasso', '']) assert.equal(String(execFileSync(PYTHON, ['-c', LOG_IN, url, realm])), '200\n')
})

test('the check of the certificate fails once that expires in the given time', { skip }, async (t) => {
  const { cert, key } = makeCertificate(temporaryFolder(t), 'listener', { extensions: SERVER, days: 10 })
  const { port, folder } = await startManaged(t, { LISTENER_CERT_FILE: cert, LISTENER_KEY_FILE: key })
  const ask = async (within: string): Promise<string> => {
    const url = `https://127.0.0.1:${port}/api/health/checks/certificate-expiration/${within}`
    return (await shell(`curl -s --noproxy '*' --cacert ${cert} -u guest:guest ${url}`, {}, folder)).stdout
  }
  assert.equal(await ask('1/weeks'), '{"status":"ok"}')
  assert.match(await ask('2/weeks'), /"failed".*expires at/)
})
