/** The blocks of docs/operate/one-node.md, in a reader's order, from the newest release to this checkout. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { type ConfirmChannel, connect } from 'amqplib'
import { CHECKOUT } from '../support/clients/python-package.ts'
import { lacksCommit } from '../support/fixtures/old-build.ts'
import { NEWEST_RELEASE } from '../support/fixtures/releases.ts'
import { waitFor } from '../support/wait.ts'
import { runScript, stepsWith } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

const { name, dataDir, env } = await createProject('one-node')
const cwd = dirname(dataDir)
const PORTS = { 5672: env.AMQP2_HOST_PORT, 8080: env.HTTP_HOST_PORT, 5555: env.BROKER_HOST_PORT }
/** As under Compose, the base image may be a local one, and the registry that of this machine. */
const BUILD = `--build-arg BASE_IMAGE=${env.BASE_IMAGE ?? 'node:26-bookworm-slim'} --build-arg NPM_CONFIG_REGISTRY`
/** The word `compasso` as the name of an image, a container or a volume, and not as the command. */
const NAME = /(?<!(?<!docker tag )compasso )\bcompasso\b(?!\.env)/g
const BLOCKS = readFileSync(join(CHECKOUT, 'docs/operate/one-node.md'), 'utf8').match(/```sh\n/g)!.length
const QUESTION = 'Salvage the folder?'
const MESSAGES = Array.from({ length: 300 }, (_, index) => `order ${index} `.padEnd(200, '.'))

const shell = (script: string): Promise<string> => runScript(script, { cwd })
const followed = new Set<string>()

/** Runs a block with this test's names and ports, and without a terminal. */
function follow(text: string): Promise<string> {
  followed.add(text)
  const script = stepsWith(text)
    .replace(NAME, name)
    .replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => PORTS[Number(port) as keyof typeof PORTS]!)
    .replace('docker build', `docker build ${BUILD}`)
    .replace('git pull', `cd '${CHECKOUT}'`)
    .replace(/-it (.* salvage)/, '$1 --yes')
  return shell(script)
}

async function start(): Promise<string> {
  await follow('--restart unless-stopped')
  return follow('await_startup')
}

async function withChannel<Result>(use: (channel: ConfirmChannel) => Promise<Result>): Promise<Result> {
  const password = /_PASS=(\w{32})\n/.exec(readFileSync(join(cwd, 'compasso.env'), 'utf8'))![1]
  const connection = await connect(`amqp://app:${password}@127.0.0.1:${PORTS[5672]}`)
  return use(await connection.createConfirmChannel()).finally(() => connection.close())
}

const publish = (texts: readonly string[]): Promise<void> =>
  withChannel(async (channel) => {
    await channel.assertQueue('orders')
    for (const text of texts) channel.sendToQueue('orders', Buffer.from(text), { persistent: true })
    await channel.waitForConfirms()
  })

/** Acks nothing, so the messages stay. */
const waiting = (): Promise<string[]> =>
  withChannel(async (channel) => {
    const texts: string[] = []
    for (let got = await channel.get('orders'); got; got = await channel.get('orders')) texts.push(String(got.content))
    return texts
  })

/** Zeroes a sector of a stopped node's file, and starts it. @returns the line that it then says to paste */
async function damageUntilAdvised(): Promise<string> {
  const zero = `if=/dev/zero of=/data/server-1/publications.jsonl bs=512 seek=40 count=1 conv=notrunc`
  await shell(`docker stop ${name}; docker run --rm -v ${name}-data:/data --entrypoint dd ${name} ${zero}`)
  await shell(`docker start ${name}`)
  const advice = async (): Promise<string | undefined> =>
    /docker stop .* compasso salvage$/m.exec(await shell(`docker logs --tail 30 ${name} 2>&1`))?.[0]
  await waitFor(async () => (await advice()) !== undefined, 'the advice to salvage', MINUTE_MS, 500)
  return (await advice())!
}

/** Runs a line in a terminal, and agrees to the salvage. @returns what the terminal has shown */
async function paste(line: string): Promise<string> {
  const terminal = spawn('script', ['--quiet', '--return', '--command', line, '/dev/null'], { cwd, timeout: MINUTE_MS })
  let screen = ''
  terminal.stdout.on('data', (text: Buffer) => {
    const wasAsked = screen.includes(QUESTION)
    screen += text
    if (!wasAsked && screen.includes(QUESTION)) terminal.stdin.write('y\n')
  })
  const [code] = await once(terminal, 'close')
  assert.equal(code, 0, screen)
  assert.ok(screen.includes(QUESTION) && screen.includes('/data is salvaged'), screen)
  return screen
}

/** The node must serve with all messages but those that the report counts as lost. */
async function checkSalvaged(report: string): Promise<void> {
  await shell(`docker exec ${name} rabbitmqctl await_startup`)
  const lost = Number(/has (\d+) lost job/.exec(report)?.[1] ?? 0)
  const left = await waiting()
  assert.ok(lost < 100, report)
  assert.equal(left.length, MESSAGES.length - lost, report)
  assert.deepEqual(
    left,
    MESSAGES.filter((text) => left.includes(text)),
  )
}

test('the page leads through a start, an upgrade, a backup, a salvage and a restore', {
  skip: lacksCommit(NEWEST_RELEASE.commit),
}, async (t) => {
  t.after(() => shell(`docker rm -fv ${name}; docker volume rm -f ${name}-data; docker rmi -f ${name}:previous`))
  await shell(`git -C '${CHECKOUT}' archive ${NEWEST_RELEASE.commit} | tar -x`)
  await follow('\ndocker build')
  await follow('>compasso.env')
  await start()
  await assert.rejects(connect(`amqp://guest:guest@127.0.0.1:${PORTS[5672]}`), /ACCESS.REFUSED/)
  await publish(MESSAGES.slice(0, 200))

  await follow('docker exec compasso compasso backup --tar')
  await follow('compasso:previous')
  await follow('docker stop compasso && docker rm compasso')
  assert.match(await start(), /keep finished jobs for up to 7 days/)
  await publish(MESSAGES.slice(200))
  await follow('docker exec compasso compasso backup --tar')

  await damageUntilAdvised()
  const report = await follow('compasso salvage')
  t.diagnostic(report)
  await checkSalvaged(report)

  await publish(['after the backup'])
  await follow('old-data.tar')
  assert.match(await shell('tar -tf old-data.tar'), /server-1\/publications\.jsonl/)
  await follow('/data compasso compasso restore')
  await start()
  assert.deepEqual(await waiting(), MESSAGES)
  assert.equal(followed.size, BLOCKS, 'the page has a block that this test does not run')

  t.diagnostic('the line that the node prints, unchanged, in a terminal')
  const line = await damageUntilAdvised()
  const screen = await paste(line)
  await shell(`docker start ${name}`)
  await checkSalvaged(screen)
})
