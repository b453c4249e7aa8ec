/** docker-compose.yml agrees with .env.example, and the code that runs only in containers works. */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { awaitCluster } from '../../src/console/announce.ts'
import { readCompose } from '../../src/platform/config/compose.ts'
import { loadConfig, VARIABLE_NAMES } from '../../src/platform/config/config.ts'
import { connectSocket, createSocket as createZmqSocket } from '../../src/platform/net/libzmq/sockets.ts'
import { composeBanner } from '../../src/platform/process/banner.ts'
import type { LiveProcess } from '../../src/protocol/console/live.ts'
import { followInstances } from '../../src/server/instances.ts'
import { waitFor } from '../support/wait.ts'

const read = (file: string): string => readFileSync(join(import.meta.dirname, '../../..', file), 'utf8')
const yaml = read('docker-compose.yml').replace(/^\s*#.*$/gm, '')
/** The mark is on the variable's line, or begins the comment above it. */
const listed = [...read('.env.example').matchAll(/^(?:# Not for Docker.*\n)?#?([A-Z][A-Z\d_]+)=.*/gm)].map(
  ([text, name]) => ({ name: name!, isMarked: /not for Docker/i.test(text) }),
)

test('every variable of .env.example reaches the containers, or is marked as not for Docker', () => {
  assert.ok(listed.length >= VARIABLE_NAMES.length)
  const isUsed = (name: string): boolean => {
    // Compose itself uses the ports on the host, and mounts the folders.
    const isOfCompose = !VARIABLE_NAMES.includes(name) || name.endsWith('_DIR')
    // A file is mounted, and its variable names the place in the container.
    const place = new RegExp(`^ +${name}: \\$\\{${name}:\\+(.*)\\}$`, 'm').exec(yaml)?.[1]
    if (place !== undefined) return yaml.includes(`source: \${${name}:-/dev/null}\n  target: ${place}\n`)
    return new RegExp(`${isOfCompose ? '' : `^ +${name}: .*`}\\$\\{${name}:-`, 'm').test(yaml)
  }
  assert.deepEqual(
    listed.filter(({ name, isMarked }) => isUsed(name) === isMarked),
    [],
  )
})

test('.env.example lists every variable of docker-compose.yml', () => {
  const used = new Set(yaml.match(/(?<=\$\{)\w+/g))
  assert.deepEqual(
    [...used].filter((name) => !listed.some((one) => one.name === name)),
    [],
  )
})

test('.env.example states every default of docker-compose.yml', () => {
  const example = read('.env.example')
  const statedFor = (name: string): string[] => {
    const [, comment = '', hash, value = ''] = new RegExp(`((?:^# .*\n)*)^(#?)${name}=(\\S*)`, 'm').exec(example)!
    return hash ? (comment.split('Default: ')[1] ?? '').split(/[\s;,]+/) : [value]
  }
  const wrong = [...yaml.matchAll(/\$\{(\w+):-([^}]+)\}/g)]
    .filter(([, name, value]) => value !== '/dev/null' && !statedFor(name!).includes(value!))
    .map(([text]) => text)
  assert.deepEqual(wrong, [])
})

test('no service waits for another to be healthy, so a slow process cannot abort the start', () => {
  for (const text of [yaml, read('examples/orders/compose.yml')]) assert.doesNotMatch(text, /service_healthy/)
})

const HOST = {
  COMPOSE_DATA_DIR: './data',
  COMPOSE_HTTP_PORT: '18080',
  COMPOSE_BROKER_PORT: '15555',
  COMPOSE_PROXY_OUT_PORT: '15558',
  COMPOSE_AMQP_PORT: '15672',
}

test("the ready message under Compose has the host's ports, needs only Docker, and fits 100 columns", () => {
  for (const ACCESS of ['open', 'keys']) {
    const text = composeBanner(loadConfig({ ACCESS }), readCompose(HOST)!, 3)
    assert.match(text, /ready, with 3 servers\.\n\n +console +http:\/\/127\.0\.0\.1:18080 .*\n.*:15555 .*\n.*:15558 /)
    assert.match(text, /docker compose exec ref compasso status/)
    assert.equal(text.includes('password NAME'), ACCESS === 'keys')
    assert.doesNotMatch(text, /npx|npm/)
    for (const line of text.split('\n')) assert.ok(`client_auto-1  | ${line}`.length <= 100, line)
  }
})

test("the ready message names the listener's address only if one runs", () => {
  const banner = (env: Record<string, string>, hasListener: boolean): string =>
    composeBanner(loadConfig(env), readCompose({ ...HOST, ...env })!, 3, hasListener)
  assert.doesNotMatch(banner({}, false), /amqp/)
  assert.match(banner({}, true), /listener +amqp:\/\/127\.0\.0\.1:15672 .*compose --profile "\*" down/s)
  assert.match(banner({ COMPOSE_AMQP_PORT: '0' }, true), /listener +docker compose ps listener /)
  const secure = banner({ LISTENER_CERT_FILE: 'cert.pem' }, true)
  assert.match(secure, /listener +amqps:/)
  for (const line of secure.split('\n')) assert.ok(`client_auto-1  | ${line}`.length <= 100, line)
})

test('the ready message reports missing servers, and names no port that Docker chooses', () => {
  const text = composeBanner(loadConfig({}), readCompose({ ...HOST, COMPOSE_HTTP_PORT: '8080-8081' })!, 2)
  assert.match(text, /2 of 3 servers\.\n\n +console +docker compose ps console/)
  assert.equal(readCompose({ HTTP_HOST_PORT: '8080' }), null)
})

test('the cluster is ready when all servers are, or when some have worked for long enough', async () => {
  const seen = (roles: string) =>
    roles.split(' ').map((role): Pick<LiveProcess, 'role' | 'state'> => {
      return { role: role.replace('?', ''), state: role.endsWith('?') ? 'waiting' : 'ready' }
    })
  const { signal } = new AbortController()
  const looks = ['ref broker server server server', 'ref broker proxy server server server?']
  const look = async () => seen(looks.shift() ?? 'ref broker proxy server server server')
  assert.equal(await awaitCluster(look, 3, signal), 3)
  assert.deepEqual(looks, [])
  assert.equal(await awaitCluster(async () => seen('ref broker proxy server server'), 3, signal, 0), 2)
  assert.equal(await awaitCluster(async () => seen('ref broker proxy server?'), 3, AbortSignal.timeout(50), 0), null)
})

test('a socket connects to two proxies without a warning of Node', async (t) => {
  const warnings: string[] = []
  const note = ({ message }: Error): number => warnings.push(message)
  process.on('warning', note)
  t.after(() => process.off('warning', note))
  const socket = createZmqSocket('sub')
  connectSocket(socket, ['inproc://first', 'inproc://second'], undefined)
  socket.close()
  await new Promise(setImmediate)
  assert.deepEqual(warnings, [])
})

test('a server follows the addresses of a name, and keeps the last ones while the name is unknown', async (t) => {
  let hosts = [2]
  let questions = 0
  const dns = createSocket('udp4').bind(0, '127.0.0.1')
  await once(dns, 'listening')
  dns.on('message', (query, { port, address }) => {
    questions++
    const header = [...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, hosts.length, 0, 0, 0, 0]
    const question = query.subarray(12, query.indexOf(0, 12) + 5)
    const answers = hosts.flatMap((host) => [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, host])
    dns.send(Buffer.from([...header, ...question, ...answers]), port, address)
  })
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.1:${dns.address().port}`])
  const told: string[] = []
  t.after(followInstances(['tcp://broker:5556'], (urls) => told.push(urls.join(' ')), resolver))
  t.after(() => void dns.close())
  for (const next of [[3, 2], [], [3]]) {
    const before = questions
    await waitFor(() => questions > before, 'a question')
    hosts = next
  }
  await waitFor(() => told.length === 3, 'three reports')
  assert.deepEqual(told, ['tcp://127.0.0.2:5556', 'tcp://127.0.0.2:5556 tcp://127.0.0.3:5556', 'tcp://127.0.0.3:5556'])
})
