/** Commands name the process that is missing, and show who is online. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { compasso } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'

const tools = mkdtempSync(join(tmpdir(), 'compasso-tools-'))
let cluster: Cluster
let env: Record<string, string>

/** Commands ask this `docker`, which lists these containers and prints any other command. */
function showContainers(...containers: [service: string, state: string, port?: number][]): void {
  const lines = containers.map(([service, state, port], index) =>
    [`c-${service}-${index}`, 'c', service, port ? `127.0.0.1:${port}->1/tcp` : '', state].join('\t'),
  )
  const script = `#!/bin/sh\nif [ "$1" = ps ]; then echo '${lines.join('\n')}'; else echo docker "$@"; fi\n`
  writeFileSync(join(tools, 'docker'), script, { mode: 0o755 })
}

before(async () => {
  showContainers()
  cluster = await startCluster({ env: { BROKER_ROUTES: 'mean=5566' } })
  await cluster.ready
  env = {
    PORT_OFFSET: String(cluster.portOffset),
    DATA_DIR: cluster.dataDir,
    PATH: tools + delimiter + process.env.PATH,
  }
})
after(async () => {
  process.kill(cluster.launcherPid, 'SIGCONT')
  await cluster.stop()
  rmSync(tools, { recursive: true })
})

const run = (line: string): ReturnType<typeof compasso> => compasso(line.split(' '), env)

async function fails(line: string, reason: RegExp): Promise<void> {
  const { code, errors } = await run(line)
  assert.match(errors, reason)
  assert.equal(code, 3)
}

/** Ends processes for good: the launcher, which would start them again, is paused. */
async function lose(...names: string[]): Promise<void> {
  process.kill(cluster.launcherPid, 'SIGSTOP')
  for (const name of names) cluster.kill(name)
  for (const name of names) await waitFor(async () => !(await cluster.isReady(name)), `${name} to end`)
}

test('the command "who" lists users who logged in or wrote, and the library suggests a service', async (t) => {
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0))
  await client.call('login', { user: 'rita' })
  await client.call('message', { src: 'ana', dst: 'rita', message: 'oi' })
  await waitFor(async () => {
    const answers = [await client.call('online', {}), await client.call('online', {}), await client.call('online', {})]
    return answers.every(({ users }) => (users as unknown[]).length === 2)
  }, 'the servers to know both users')
  assert.match((await run('who')).out, /^user +last seen\nana +\d+ \w+ ago\nrita +\d+ \w+ ago\n$/)
  assert.equal((await run('users --online')).out, 'ana\nrita\n')
  await assert.rejects(client.call('pubish', {}), /unknown_service: .*did you mean publish\?/)
  await assert.rejects(client.call('double', {}), /unknown_service: .*SERVICES_DIR/)
})

test('an unserved route is reported', () => fails('call mean 1 2', /^compasso: unavailable: no worker for mean — /))

test('the error names a missing ref, even if the servers are missing too', async () => {
  await lose('ref', 'server-1', 'server-2', 'server-3')
  await Promise.all([
    fails('status', /^compasso: ref is down: no new server can join .* or check REF_URL\n$/),
    fails('call login newbie --deadline 2', /^compasso: \w+: (?!.*majority).*ref is down/),
  ])
  showContainers(['broker', 'running', cluster.config.brokerPort], ['ref', 'exited'])
  await fails('status', /^compasso: ref is down: .* — run docker start c-ref-1\n$/)
  assert.match((await run('doctor')).out, /ref is down[^→]*→ run docker start c-ref-1\n/)
})

test("while the container of ref is down, status runs in a server's, and forget says that it needs ref", async () => {
  showContainers(['broker', 'running', cluster.config.brokerPort], ['ref', 'exited'], ['server', 'running'])
  assert.equal((await run('status')).out, 'docker exec c-server-2 compasso status\n')
  await fails('forget 2', /^compasso: forget needs ref, which is down — run docker start c-ref-1\n$/)
})

test("commands that need the files of a node's container say how to run them there", async () => {
  showContainers(['node', 'running', cluster.config.brokerPort])
  const advice = async (line: string): Promise<string> =>
    (await compasso(line.split(' '), { ...env, DATA_DIR: join(tools, 'none') })).errors
  assert.match(await advice('backup b'), /run docker exec c-node-0 compasso backup \/backup\/last/)
  assert.match(await advice('keys add ana'), /run docker exec c-node-0 compasso keys add ana --out - >FILE\n/)
  assert.match(await advice('verify'), /run docker exec c-node-0 compasso verify\n/)
  assert.match((await run('verify')).out, /logins.jsonl/)
})

test('with peers, the advice is to start a node', async () => {
  showContainers()
  const { errors } = await compasso(['status'], { ...env, PEERS: `127.0.0.1:${cluster.portOffset}` })
  assert.match(errors, /start the first node/)
})

test('the error names a missing broker, and status still finds the container of ref', async () => {
  await lose('broker')
  showContainers(['proxy', 'running', cluster.config.proxyOutPort], ['broker', 'exited'], ['ref', 'running'])
  await fails('channels', /^compasso: the broker is down: .* — run docker start c-broker-1\n$/)
  assert.equal((await run('status')).out, 'docker exec c-ref-2 compasso status\n')
})
