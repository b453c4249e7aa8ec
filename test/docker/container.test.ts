/** `docker run compasso`: one node, with every kind of volume and user. */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { afterEach, before, test } from 'node:test'
import { hasNoBrowser, startBrowser } from '../support/clients/browser.ts'
import { compasso } from '../support/clients/command.ts'
import { waitFor } from '../support/wait.ts'
import { runScript, stepsWith } from './manual.ts'
import { createProject, MINUTE_MS, owner } from './project.ts'

/** The image, the container and its volume all have this name. */
const { name, dataDir, env, compose } = await createProject('container')
const cwd = dirname(dataDir)
const VOLUME = `-v ${name}:/data`
const ROOTS_VOLUME = `-v ${name}:/data:nocopy`
const CONSOLE = `http://127.0.0.1:${env.HTTP_HOST_PORT}`
/** The first port for AMQP is where a command with this offset looks for ref. */
const AMQP_PORT = env.AMQP2_HOST_PORT
const PORTS = [`${AMQP_PORT}:5672`, `${env.HTTP_HOST_PORT}:8080`, `${env.BROKER_HOST_PORT}:5555`]

const shell = (script: string): Promise<string> => runScript(script, { cwd })
const log = (): Promise<string> => shell(`docker logs ${name} 2>&1`)
const inside = (words: string): Promise<string> => shell(`docker exec ${name} ${words}`)
const inspect = (field: string): Promise<string> =>
  shell(`docker container inspect --format '{{.State.${field}}}' ${name}`)
const user = async (): Promise<number> => Number(/^Uid:\s(\d+)\s\1\s\1/m.exec(await inside('cat /proc/1/status'))![1])
const follow = (text: string): Promise<string> =>
  shell(
    stepsWith(text)
      .replace(/(?<=(exec|-i|:\/data) )compasso/g, name)
      .replace('compasso-data:', `${name}-restored:`),
  )

async function start(options: string, command = ''): Promise<void> {
  const published = PORTS.map((ports) => `-p 127.0.0.1:${ports}`).join(' ')
  await shell(`docker run --detach --name ${name} --health-interval 1s ${published} ${options} ${name} ${command}`)
  const isReady = async (): Promise<boolean> => {
    if ((await inspect('Running')) !== 'true') assert.fail(await log())
    return /node +ready|cluster ready/.test(await log()) && (await inspect('Health.Status')) === 'healthy'
  }
  await waitFor(isReady, 'a healthy container', 2 * MINUTE_MS, 500)
}

/** A container that Docker has to kill ends with 137. */
async function stop(): Promise<void> {
  await shell(`docker stop ${name}`)
  assert.equal(await inspect('ExitCode'), '0', await log())
  await shell(`docker rm ${name}`)
}

function pika(line: string): Promise<string> {
  const input = `import pika
with pika.BlockingConnection(pika.ConnectionParameters('127.0.0.1', ${AMQP_PORT}, stack_timeout=90)) as connection:
    channel = connection.channel()
    channel.confirm_delivery()
    channel.queue_declare('orders', durable=True)
    ${line}`
  return runScript('/usr/bin/python3', { input })
}
const publish = (): Promise<string> => pika("channel.basic_publish('', 'orders', 'tea')")
const assertKept = async (): Promise<void> =>
  assert.equal(await pika("print(channel.basic_get('orders')[2])"), "b'tea'")

before(() => compose('build', 'ref'))
afterEach(() => shell(`docker rm --force --volumes ${name} || true; docker volume rm --force ${name} ${name}-restored`))

test('a container is a node that is not root, warns that it is open, and keeps a message in its volume', async () => {
  await start(VOLUME)
  assert.equal(await user(), 1000)
  assert.match(await log(), /warning: everybody who reaches/)
  const status = await compasso(['status'], { PORT_OFFSET: String(Number(env.BROKER_HOST_PORT) - 5555) })
  assert.match(status.errors + status.out, new RegExp(`this runs in ${name}.*server-1`, 's'))
  assert.equal((await fetch(`${CONSOLE}/healthz`)).status, 200)
  await publish()
  assert.match(await inside('compasso amqp exchanges'), /amq\.topic/)
  await stop()
  await start(VOLUME)
  await assertKept()
})

for (const [what, options, uid] of [
  ["a user's folder", `-v ${dataDir}:/data`, owner.uid],
  ['--user, and without capabilities', `${VOLUME} --user 2345 --cap-drop ALL`, 2345],
  ['a read-only root', `${VOLUME} --read-only`, 1000],
  ['a folder that Docker makes as root', `-v ${cwd}/missing:/data`, 1000],
] as const)
  test(`it keeps a message through a kill with ${what}`, {
    skip: process.getuid!() !== 0 && 'this needs root',
  }, async () => {
    await start(options)
    assert.equal(await user(), uid)
    await publish()
    await shell(`docker rm --force ${name}`)
    await start(options)
    await assertKept()
    assert.match(await inside('compasso status'), /server-1/)
  })

test('it works without a volume, and a browser shows its console', { skip: hasNoBrowser() }, async (t) => {
  await start('')
  assert.doesNotMatch(await log(), /no volume/)
  assert.match(await inside('ls /default-data'), /server-1/)
  assert.match(await shell(`docker image inspect --format '{{.Config.ExposedPorts}}' ${name}`), /15672.* 5672/)
  assert.equal(await user(), 1000)
  await publish()
  const browser = await startBrowser()
  t.after(() => browser.close())
  const page = await browser.newPage({ locale: 'en' })
  await page.goto(`${CONSOLE}/#queues`)
  await page.getByText('orders').first().waitFor()
})

test('it says why it cannot start', async () => {
  await assert.rejects(start(`${VOLUME}:ro`), /\/data.*read-only/i)
  await shell(`docker rm ${name}`)
  await assert.rejects(start('--cap-drop ALL'), /give it --user 1000:1000/)
})

test('with peers it requires keys, and is not healthy without them', async () => {
  const options = '--network none --hostname a -e CLUSTER_SECRET=$(openssl rand -hex 32)'
  await shell(`docker run --detach --name ${name} ${options} ${name} --peers a,b,c`)
  const check = (): Promise<string> => inside('scripts/container/health || echo failed')
  const answer = await waitFor(async () => /\{.*/s.exec(await check()), 'the health port', MINUTE_MS, 500)
  assert.match(answer[0], /"access":"keys".*failed/s)
  await stop()
})

test("the manual's key, password and backup work", async () => {
  const client = { KEY_FILE: `${cwd}/ana.key`, BROKER_URL: `127.0.0.1:${env.BROKER_HOST_PORT}` }
  await start(`${VOLUME} -e ACCESS=keys --read-only --memory 256m`)
  assert.doesNotMatch(await log(), /everybody|no volume/)
  await follow('docker exec compasso compasso keys')
  assert.equal((await compasso(['queue', 'set', 'saved'], client)).code, 0)
  const jobs = `yes "$(head -c 50000 /dev/zero | tr '\\0' x | sed 's/.*/"&"/')" | head -n 3000`
  await shell(`{ ${jobs} || true; } | docker exec -i ${name} compasso enqueue saved >/dev/null`)
  await follow('exec compasso compasso backup --tar')
  await assert.rejects(shell(`docker exec -t ${name} compasso backup --tar - >&2`), /a terminal would change/)
  const restore = `docker run --rm --read-only --memory 256m -v ${name}-restored:/data -i ${name} compasso restore -`
  await assert.rejects(shell(`head -c -1000 backup.tar | ${restore}`), /is incomplete/)
  await stop()
  await assert.rejects(follow('exec compasso compasso backup --tar'))
  await follow('/data compasso compasso restore')
  await start(`-v ${name}-restored:/var/lib/rabbitmq -e ACCESS=keys`)
  assert.match((await compasso(['queues'], client)).out, /saved/)
})

const CLUSTER = `${ROOTS_VOLUME} -e BIND_HOST=0.0.0.0 -e ACCESS=open -e AMQP_PORT=5672 -e DATA_DIR=/data`

test('the variables of the command cluster select it, and a node takes over its one server', async () => {
  await start(`${CLUSTER} -e REPLICAS=1 -e BOTS=0`)
  assert.match(await log(), /cluster ready/)
  await publish()
  await inside('touch /data/notes.txt')
  await stop()
  await start(VOLUME)
  await assertKept()
  assert.equal(await inside('find /data -user root -not -name .gitignore'), '/data/notes.txt')
})

test('the data of three servers selects the command cluster, and a node refuses it', async () => {
  await start(`${CLUSTER} -e BOTS=0`, 'cluster')
  await publish()
  await stop()
  await assert.rejects(start(VOLUME), /several servers/)
  await shell(`docker rm ${name}`)
  await start(CLUSTER)
  await assertKept()
})
