/** Disks keep their rank and their cluster. Each server has a data directory of its own, as on separate machines. */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '../../../src/client/client.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { loadState, saveState, stateFile } from '../../../src/ref/state-file.ts'
import { retrying } from '../../support/clients/clients.ts'
import { freePorts, local, type Running, startRole, until, withCleanup } from '../processes/broker-harness.ts'

type AtEnd = Parameters<Parameters<typeof withCleanup>[0]>[0]
type Site = {
  ask(service: string, data: Data): Promise<Data>
  /** Starts a server with its data in a folder of this name. */
  start(machine: string, env?: Record<string, string>): Running
  /** Kills ref and the servers at once. */
  killAll(): Promise<void>
  readonly ref: Running
  startRef(): Running
  folder(machine: string): string
}

/** Starts ref and a broker; the test starts the servers. */
async function startSite(atEnd: AtEnd): Promise<Site> {
  const [ref, front, back, inward, outward] = await freePorts(5)
  const base = mkdtempSync(join(tmpdir(), 'compasso-identity-'))
  atEnd(() => rmSync(base, { recursive: true, force: true }))
  const env = {
    REF_PORT: ref!,
    BROKER_PORT: front!,
    BROKER_BACK_PORT: back!,
    PROXY_IN_PORT: inward!,
    PROXY_OUT_PORT: outward!,
    PEER_PORT: 0,
    REPLICAS: 3,
  }
  const running: Running[] = []
  const run = (role: string, folder: string, more: Record<string, string> = {}): Running => {
    const child = startRole(role, { ...env, DATA_DIR: join(base, folder), ...more })
    running.push(child)
    atEnd(() => child.stop())
    return child
  }
  const broker = startRole('broker', env)
  atEnd(() => broker.stop())
  const first = run('ref', 'ref')
  const client = connect({ broker: local(front!) })
  atEnd(() => client.close(0))
  return {
    ask: retrying(client),
    start: (machine, more) => run('server', machine, { SERVER_NAME: machine, ...more }),
    ref: first,
    startRef: () => run('ref', 'ref'),
    folder: (machine) => join(base, machine),
    async killAll() {
      for (const { child } of running) child.kill('SIGKILL')
      await until(() => running.every(({ child }) => child.exitCode !== null || child.signalCode !== null), 'their end')
      running.length = 0
    },
  }
}

const serversIn = (folder: string): string[] => readdirSync(folder).filter((name) => name.startsWith('server-'))
const MACHINES = ['ana', 'bia', 'caio']

/** A majority answers while the third server may still be starting, so this waits until all have stored the channel. */
async function createOnAll(site: Site, channel: string): Promise<void> {
  await site.ask('channel', { channel })
  const hasChannel = (folder: string): boolean =>
    existsSync(folder) &&
    serversIn(folder)
      .map((server) => join(folder, server, 'channels.jsonl'))
      .some((file) => existsSync(file) && readFileSync(file, 'utf8').includes(channel))
  await until(() => MACHINES.map(site.folder).every(hasChannel), `${channel} on every disk`)
}

test('if ref loses its state while all servers are down, each server finds its data again', async () => {
  await withCleanup(async (atEnd) => {
    const site = await startSite(atEnd)
    for (const machine of MACHINES) site.start(machine)
    await createOnAll(site, 'choro')
    const folders = MACHINES.map((machine) => serversIn(site.folder(machine)))
    await site.killAll()
    rmSync(site.folder('ref'), { recursive: true })
    site.startRef()
    // In another order, so that counting from 1 would give the servers each other's ranks.
    for (const machine of [...MACHINES].reverse()) site.start(machine)
    assert.deepEqual((await site.ask('channels', {})).channels, ['choro'])
    assert.deepEqual(
      MACHINES.map((machine) => serversIn(site.folder(machine))),
      folders,
    )
  })
})

test('a server with the disk of another cluster does not start, names both clusters, and harms neither', async () => {
  await withCleanup(async (atEnd) => {
    const [one, other] = [await startSite(atEnd), await startSite(atEnd)]
    for (const machine of MACHINES) {
      one.start(machine)
      other.start(machine)
    }
    await createOnAll(one, 'choro')
    await createOnAll(other, 'frevo')
    await other.killAll()
    const disk = other.folder('caio')
    // Without the lock of the process that used the directory.
    cpSync(disk, one.folder('stray'), { recursive: true, filter: (path) => !basename(path).startsWith('lock-') })
    const stray = one.start('stray')
    await until(() => stray.child.exitCode !== null, 'its end')
    assert.equal(stray.child.exitCode, 1)
    const clusters = [other, one].map((site) => {
      const [folder] = serversIn(site.folder('ana'))
      return JSON.parse(readFileSync(join(site.folder('ana'), folder!, 'private/cluster.json'), 'utf8'))
        .cluster as string
    })
    const line = stray.output().trim().split('\n').at(-1)!
    assert.match(
      line,
      new RegExp(`belongs to cluster ${clusters[0]}, but the ref at .* belongs to cluster ${clusters[1]}: set REF_URL`),
    )
    assert.deepEqual((await one.ask('channels', {})).channels, ['choro'])
    const [folder] = serversIn(disk)
    const path = join(folder!, 'channels.jsonl')
    assert.deepEqual(readFileSync(join(one.folder('stray'), path)), readFileSync(join(disk, path)))
  })
})

const says = (process: Running, text: string): Promise<unknown> => until(() => process.output().includes(text), text)

async function kill(...processes: Running[]): Promise<void> {
  for (const { child } of processes) child.kill('SIGKILL')
  await until(() => processes.every(({ child }) => child.signalCode !== null), 'their end')
}

test('servers go on, fail over and restart beside a ref of another cluster', async () => {
  await withCleanup(async (atEnd) => {
    const site = await startSite(atEnd)
    const [ana, bia] = MACHINES.map((machine) => site.start(machine))
    await createOnAll(site, 'choro')
    await kill(site.ref)
    const path = stateFile(join(site.folder('ref'), 'ref'))
    const state = loadState(path)!
    saveState(path, { ...state, cluster: 'another', view: { ...state.view!, cluster: 'another' } })
    site.startRef()
    await says(ana!, 'goes on without it')
    await kill(bia!)
    await site.ask('channel', { channel: 'fado' })
    await says(site.start('bia'), 'installed view')
    await createOnAll(site, 'frevo')
  })
})

test('an old copy makes no quorum with a server that has seen the later disk, although ref has lost its state', async () => {
  await withCleanup(async (atEnd) => {
    const site = await startSite(atEnd)
    const [, bia, caio] = MACHINES.map((machine) => site.start(machine))
    await createOnAll(site, 'choro')
    await bia!.stop()
    cpSync(site.folder('bia'), site.folder('copy'), { recursive: true })
    await says(site.start('bia'), 'installed view')
    await createOnAll(site, 'fado')
    await caio!.stop()
    await site.ask('channel', { channel: 'frevo' })
    await site.killAll()
    for (const machine of ['ref', 'bia']) rmSync(site.folder(machine), { recursive: true })
    renameSync(site.folder('copy'), site.folder('bia'))
    const ref = site.startRef()
    for (const machine of ['bia', 'caio']) site.start(machine)
    await says(ref, 'no majority')
    // A quorum would go on after 3 s.
    await sleep(4000)
    assert.doesNotMatch(ref.output(), /new view/)
    site.start('ana')
    assert.deepEqual((await site.ask('channels', {})).channels, ['choro', 'fado', 'frevo'])
  })
})

test('a ref that restarts founds no cluster beside a folder on the wrong host', async () => {
  await withCleanup(async (atEnd) => {
    const site = await startSite(atEnd)
    for (const machine of MACHINES) site.start(machine)
    await createOnAll(site, 'choro')
    await site.killAll()
    rmSync(site.folder('ref'), { recursive: true })
    const holder = MACHINES.find((machine) => serversIn(site.folder(machine)).includes('server-2'))!
    renameSync(site.folder(holder), site.folder('server-1'))
    const ref = site.startRef()
    for (const rank of [1, 2, 3]) site.start(`server-${rank}`)
    await says(ref, 'has the data of server-2')
    await kill(ref)
    await says(site.startRef(), 'has the data of server-2')
  })
})
