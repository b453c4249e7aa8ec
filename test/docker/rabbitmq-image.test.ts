/** The image in place of `image: rabbitmq`. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { get } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { before, describe, test } from 'node:test'
import { waitFor } from '../support/wait.ts'
import { runScript } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

const TEAM = 'test/docker/team'
const { name, dataDir, env, docker, compose } = await createProject('team')
const team = (...words: string[]): Promise<string> => compose('--file', `${TEAM}/compose.yml`, ...words)

/** Waits for the row of the queue `celery` on Flower's page: all, unacked and ready messages, and consumers. */
async function flowerShows(row: string): Promise<void> {
  let page = ''
  const isShown = async (): Promise<boolean> => {
    // Until Flower listens, Docker closes each connection at once.
    page = await once(get(`http://127.0.0.1:${env.HTTP_HOST_PORT}/broker`), 'response').then(
      ([response]) => text(response),
      String,
    )
    return page.replace(/(<[^>]*>|\s)+/g, ' ').includes(` celery ${row} `)
  }
  await waitFor(isShown, () => `Flower to show ${row}; it shows ${page}`, MINUTE_MS, 500)
}

describe('in place of RabbitMQ', () => {
  before(() => compose('build', 'ref'))

  test("Celery works, Flower shows depths, and RabbitMQ's volume keeps the tasks", async (t) => {
    await docker('build', '--tag', `${name}-celery`, TEAM)
    t.after(() => team('down', '--volumes').then(() => docker('image', 'rm', `${name}-celery`)))
    await team('up', '--detach')
    await team(
      'exec',
      '-T',
      'worker',
      'python3',
      '-c',
      'import tasks\nfor s in [0] * 3 + [600] * 7: tasks.rest.delay(s)',
    )
    await flowerShows('7 2 5 1')
    assert.match(await team('logs', 'rabbitmq'), /COOKIE has no effect.*:15672/s)
    assert.doesNotMatch(await team('logs', 'rabbitmq'), /are not read/)
    assert.match(await team('exec', '-T', 'rabbitmq', 'compasso', 'queues'), /celery \(myvhost\)/)
    const list = ['rabbitmqctl', '-s', 'list_queues', '-p', 'myvhost']
    assert.match(await team('exec', '-T', 'rabbitmq', ...list), /^celery\t7$/m)
    await assert.rejects(team('exec', '-T', '--user=4567', 'rabbitmq', ...list), { code: 77 })
    await team('down')
    await team('up', '--detach', 'flower')
    await flowerShows('7 0 7 0')
  })

  for (const [path, user] of [
    ['/var/lib/rabbitmq', 'root'],
    ['/var/lib/rabbitmq/mnesia', 'rabbitmq'],
  ] as const)
    test(`RabbitMQ's files in ${path} stay as they are, with the user ${user}`, async (t) => {
      const volume = `--volume=${name}:${path}`
      const list = `find ${path}/old -printf '%p %U %m %C@'`
      const fill = `cd ${path}; mkdir old; touch old/schema.DAT; chown 999 . old; chmod 700 .; ${list}`
      t.after(() => docker('rm', '--force', name).then(() => docker('volume', 'rm', name)))
      const old = await docker('run', '--rm', volume, '--entrypoint=sh', name, '-c', fill)
      await docker(
        'run',
        '--detach',
        `--name=${name}`,
        `--user=${user}`,
        '--init',
        '--health-interval=1s',
        volume,
        name,
      )
      await waitFor(
        async () => (await docker('container', 'inspect', name)).includes('"healthy"'),
        'health',
        MINUTE_MS,
        500,
      )
      assert.match(await runScript(`docker logs ${name} 2>&1`, {}), /are not read.*listener.* active/s)
      assert.equal(await docker('exec', name, 'sh', '-c', `test -d ${path}/compasso/server-1 && ${list}`), old)
    })

  test('a container that is still reading its settings is not healthy', async (t) => {
    execFileSync('mkfifo', [join(dataDir, 'pipe')])
    const options = [`--volume=${dataDir}:/secrets`, '--env=RABBITMQ_DEFAULT_PASS_FILE=/secrets/pipe']
    await docker('run', '--detach', `--name=${name}`, ...options, name)
    t.after(() => docker('rm', '--force', name))
    await assert.rejects(docker('exec', name, 'scripts/container/health'), { code: 1, stderr: '' })
  })

  test('a shell may prepare the node, whose checks work with keys and notice a full disk', async (t) => {
    const script = `until [ -e /go ]; do sleep 0.1; done; echo 'default_user = app' >/etc/rabbitmq/conf.d/1.conf
      rabbitmq-plugins enable --offline rabbitmq_management && exec docker-entrypoint.sh rabbitmq-server`
    const options = ['--env=ACCESS=keys', '--env=AMQP_WITHOUT_TLS=1', '--tmpfs=/data:size=64m', '--network=none']
    const run = (line: string, user = 'root'): Promise<string> => docker('exec', '-u', user, name, 'sh', '-c', line)
    await docker('run', '--detach', `--name=${name}`, ...options, name, 'sh', '-c', script)
    t.after(() => docker('rm', '--force', name))
    await run('until grep -qz ^sh /proc/1/cmdline; do sleep 0.1; done')
    await assert.rejects(run('scripts/container/health'), { code: 1 })
    await run('touch /go; rabbitmqctl await_startup && scripts/container/health && rabbitmqctl list_queues')
    for (const user of ['root', 'rabbitmq', '4567']) await run('rabbitmq-diagnostics -q check_local_alarms', user)
    await assert.rejects(run('rabbitmqctl list_queues', '4567'), { code: 77 })
    await assert.rejects(run('rabbitmq-plugins enable rabbitmq_mqtt'), { stderr: /not have the plug-in rabbitmq_mqtt/ })
    await assert.rejects(run('rabbitmq-streams list_stream_consumers'), { stderr: /compasso queues/ })
    await assert.rejects(run('rabbitmqctl add_vhost shop', '4567'), { code: 77 })
    await run('rabbitmqctl add_vhost shop')
    assert.equal((await run('echo correct-horse | compasso password rita 2>&1')).trim(), 'rita has a new password')

    await run('fallocate -l $(($(df --output=avail /data | tail -1) - 2500))K /data/filler')
    await waitFor(async () => (await docker('logs', name)).includes('the disk is full'), 'a full disk', MINUTE_MS, 500)
    for (const check of ['check_local_alarms', 'check_alarms', 'node_health_check'])
      await assert.rejects(run(`rabbitmq-diagnostics ${check}`), { code: 69, stderr: /disk space alarm/ })
    await run('rabbitmq-diagnostics ping')
  })

  test('a script that would add a shovel starts no node without it', async () => {
    const script = '(sleep 60; rabbitmqctl -q set_parameter shovel out {}) & exec rabbitmq-server'
    writeFileSync(join(dataDir, 'init.sh'), `#!/bin/bash\n${script}`, { mode: 0o755 })
    for (const command of [['sh', '-c', script], ['/team/init.sh']]) {
      const started = docker('run', '--rm', `--volume=${dataDir}:/team`, name, ...command)
      await assert.rejects(started, { code: 1, stderr: /runs set_parameter.*no shovels/ })
    }
  })

  const PROVISION = `rabbitmqctl wait --timeout 120 $RABBITMQ_PID_FILE && rabbitmqctl add_vhost shop &&
    echo secret | rabbitmqctl add_user app && rabbitmqctl set_user_tags app administrator &&
    rabbitmqctl set_permissions -p shop app '.*' '.*' '.*' && rabbitmqctl delete_user guest &&
    echo '{"queues": [{"name": "mail", "vhost": "shop"}]}' | rabbitmqctl import_definitions`
  for (const [how, script] of [
    ['beside the node', `(${PROVISION} && touch /done) & rabbitmq-server`],
    ['a detached node', `rabbitmq-server -detached; ${PROVISION} && rabbitmqctl stop && touch /done; rabbitmq-server`],
  ] as const)
    test(`a script provisions ${how}`, async (t) => {
      const run = (line: string): Promise<string> => docker('exec', name, 'sh', '-c', line)
      await docker('run', '--detach', `--name=${name}`, '--network=none', name, 'sh', '-c', script)
      t.after(() => docker('rm', '--force', name))
      await run("timeout 120 sh -c 'until [ -e /done ]; do sleep 0.2; done' && rabbitmqctl await_startup")
      assert.match(await run('rabbitmqadmin -u app -p secret -q -f tsv list queues vhost name'), /^shop\tmail$/m)
      await assert.rejects(run('rabbitmqadmin list queues'), { code: 1, stderr: /Access refused/ })
    })

  test('a listener reads definitions that only their owner may read', async () => {
    const script = 'install -m 600 -o 1234 /dev/null /d.json && exec node scripts/container.mjs listener'
    const options = ['--env=AMQP_DEFINITIONS=/d.json', '--env=AMQP_PORT=5672', '--env=KEYS_DIR=/keys']
    const ended = await docker('run', '--rm', ...options, '--entrypoint=sh', name, '-c', script).catch((error) => error)
    assert.match(`${ended.stdout}${ended.stderr}`, /d\.json: it is empty/)
  })

  test('definitions with a problem end the container, with one line', async () => {
    writeFileSync(join(dataDir, 'rabbitmq.conf'), 'load_definitions = /etc/rabbitmq/definitions.json\n')
    const queues = [{ name: 'log', vhost: '/', durable: true, arguments: { 'x-queue-type': 'stream' } }]
    writeFileSync(join(dataDir, 'definitions.json'), JSON.stringify({ queues }))
    const { code, stdout, stderr } = await docker('run', '--rm', `--volume=${dataDir}:/etc/rabbitmq:ro`, name).catch(
      (error) => error,
    )
    assert.equal(code, 1)
    assert.equal(`${stdout}${stderr}`.match(/AMQP_DEFINITIONS: .*x-queue-type/g)?.length, 1, stdout + stderr)
  })
})
