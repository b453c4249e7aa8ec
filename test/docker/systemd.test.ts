/** Three hosts with deploy/compasso.service and the steps of the manual. Each is a container in which systemd runs. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { packageRoot } from '../../src/platform/base/version.ts'
import { waitFor } from '../support/wait.ts'
import { runScript, stepsWith } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, compose, docker } = await createProject('systemd')
const HOSTS = [1, 2, 3]
const shell = (script: string): Promise<string> => runScript(script, { cwd: packageRoot() })
const on = (host: number, script: string): Promise<string> =>
  runScript(script, { prefix: ['docker', 'exec', `${name}-${host}`] })
const onAll = (script: string): Promise<string[]> => Promise.all(HOSTS.map((host) => on(host, script)))
const asClient = (words: string): Promise<string> =>
  on(2, `cd /; KEY_FILE=/opt/compasso/ana.key /opt/compasso/compasso ${words}`)

async function untilReady(): Promise<void> {
  const ask = String.raw`exec 3<>/dev/tcp/127.0.0.1/9110; printf 'GET /healthz HTTP/1.0\r\n\r\n' >&3; grep '200 OK' <&3`
  await waitFor(() => onAll(ask).catch(() => null), 'three ready nodes', 2 * MINUTE_MS, 1000).catch(async () =>
    assert.fail((await onAll('journalctl -u compasso -n 30')).join('\n')),
  )
}

suite('under systemd', () => {
  before(async () => {
    await compose('build', 'ref')
    await shell(`docker build --tag ${name}-host --build-arg IMAGE=${name} - <test/docker/systemd.Dockerfile`)
    await docker('network', 'create', '--internal', name)
    const rights = '--cap-add SYS_ADMIN --security-opt apparmor=unconfined --cgroupns private --tmpfs /run'
    for (const host of HOSTS)
      await shell(`docker run --detach --name ${name}-${host} --network ${name} ${rights} ${name}-host
        tar -c bin compasso deploy scripts | docker cp - ${name}-${host}:/opt/compasso`)
    await onAll(`sed -i 's/10[.]0[.]0[.]/${name}-/g' deploy/node.env`)
    await waitFor(() => onAll('systemctl is-active multi-user.target').catch(() => null), 'systemd', MINUTE_MS, 500)
  })
  after(() => shell(`docker rm --force ${name}-{1,2,3}; docker network rm ${name}; docker image rm ${name}-host`))

  test('the steps give a cluster, a key and a password', async () => {
    await onAll(`SECRET=${await shell('openssl rand -hex 32')}\n${stepsWith('useradd')}`)
    await untilReady()
    assert.match(await on(2, stepsWith('./compasso status')), /server-1.*server-2.*server-3/s)
    await asClient('queue set saved')
    assert.equal(await on(1, 'stat -c %U /proc/$(systemctl show -P MainPID compasso)'), 'compasso')
  })

  test('a killed node is started again, and so is that of a restarted host', async () => {
    await on(1, 'kill -9 $(systemctl show -P MainPID compasso)')
    await waitFor(
      async () => (await on(1, 'systemctl show -P NRestarts compasso')) === '1',
      'a restart',
      MINUTE_MS,
      500,
    )
    await docker('restart', `${name}-3`)
    await untilReady()
  })

  test('nodes stop cleanly, and a backup is restored', async () => {
    await on(2, stepsWith('./compasso backup'))
    await asClient('queue set later')
    await onAll(stepsWith('systemctl stop compasso'))
    assert.deepEqual(await onAll('systemctl show -P Result compasso'), ['success', 'success', 'success'])
    await on(2, stepsWith('./compasso restore'))
    await onAll('systemctl start compasso')
    await untilReady()
    assert.deepEqual((await asClient('queues')).match(/saved|later/g), ['saved'])
  })
})
