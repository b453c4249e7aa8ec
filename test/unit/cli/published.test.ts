/** Commands find the ports that Docker has chosen. A script stands in for `docker ps`. */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { findPublished, maySearch } from '../../../src/cli/cluster/published.ts'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { listen } from '../../../src/platform/net/zmtp/zmtp.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'

type Row = { service: string; ports: string; state?: string; project?: string; folder?: string }

const local = (...ports: number[]): string => ports.map((port) => `tcp://127.0.0.1:${port}`).join()
const broker = (port: number): Row => ({ service: 'broker', ports: `9100/tcp, 127.0.0.1:${port}->5555/tcp` })
const proxy = (port: number): Row => ({ service: 'proxy', ports: `0.0.0.0:${port}->5558/tcp, [::]:${port}->5558/tcp` })
const CONSOLE: Row = { service: 'console', ports: '127.0.0.1:8083->8080/tcp' }

async function setUp(t: TestContext) {
  const tools = temporaryFolder(t)
  const checkout = join(tools, 'checkout')
  mkdirSync(checkout)
  const { PATH } = process.env
  process.env.PATH = tools
  t.after(() => Object.assign(process.env, { PATH }))
  const config = loadConfig({ PORT_OFFSET: String(await freeOffset({})) })
  const find = (rows: Row[], needsConsole = false) => {
    const lines = rows.map(({ service, ports, state = 'running', project = 'c', folder = checkout }) =>
      ['name', project, service, ports, state, folder].join('\t'),
    )
    writeFileSync(join(tools, 'docker'), `#!/bin/sh\necho '${lines.join('\n')}'\n`, { mode: 0o755 })
    return findPublished(config, checkout, needsConsole)
  }
  const occupy = async (url: string): Promise<void> => {
    const { close } = await listen(url, { kind: 'ROUTER', onMessage() {} })
    t.after(() => close())
  }
  return { tools, checkout, config, find, occupy }
}

test('finds the running brokers, proxies and console of the project in this folder', async (t) => {
  const { find, tools, checkout } = await setUp(t)
  const paused = { ...broker(5570), state: 'paused' }
  const foreign = { ...broker(5571), project: 'other', folder: tools }
  assert.deepEqual(await find([broker(5574), broker(5572), paused, foreign, proxy(5581), CONSOLE]), {
    BROKER_URL: local(5572, 5574),
    PROXY_OUT_URL: local(5581),
    HTTP_PORT: '8083',
  })
  symlinkSync(checkout, join(tools, 'link'))
  assert.deepEqual(await find([{ ...broker(5572), folder: join(tools, 'link') }]), { BROKER_URL: local(5572) })
})

test('does not guess without Docker, for another folder, or between two projects', async (t) => {
  const { find, tools, checkout, config } = await setUp(t)
  assert.deepEqual(await findPublished(config, checkout, false), {})
  for (const folder of [tools, join(tools, 'gone'), '']) assert.deepEqual(await find([{ ...broker(5572), folder }]), {})
  assert.deepEqual(await find([broker(5572), { ...broker(5573), project: 'other' }]), {})
})

test('keeps the usual ports that the project has, and looks for the console only when it is needed', async (t) => {
  const { find, config, occupy } = await setUp(t)
  await occupy(config.proxyOutUrls[0]!)
  assert.deepEqual(await find([broker(5572), proxy(config.proxyOutPort)]), { BROKER_URL: local(5572) })
  await occupy(config.brokerUrls[0]!)
  const rows = [broker(config.brokerPort), proxy(config.proxyOutPort), CONSOLE]
  assert.deepEqual(await find(rows), {})
  assert.deepEqual(await find(rows, true), { HTTP_PORT: '8083' })
})

test('a process of another cluster at a usual port keeps commands with that cluster', async (t) => {
  for (const port of ['refPort', 'brokerPort', 'proxyOutPort'] as const)
    await t.test(port, async (t) => {
      const { find, config, occupy } = await setUp(t)
      await occupy(local(config[port]))
      assert.deepEqual(await find([broker(5572), proxy(5581), CONSOLE]), {})
    })
})

test('does not search if the user has chosen a cluster, or the command needs none', () => {
  assert.ok(maySearch(['publish', 'samba', 'oi'], { BROKER_URL: '', BROKER_HOST_PORT: '5570-5579' }))
  for (const name of ['BROKER_URL', 'PORT_OFFSET', 'KEY_FILE']) assert.ok(!maySearch(['users'], { [name]: '0' }), name)
  for (const words of [[], ['start'], ['reset'], ['--version'], ['users', '--help'], ['top', '--url', 'x']])
    assert.ok(!maySearch(words, {}))
})
