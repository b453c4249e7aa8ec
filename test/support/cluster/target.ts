/** A cluster that tests send garbage to, and the check that this did no harm. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { connect } from '../../../src/client/client.ts'
import { prepareChat, retrying, startWriter } from '../clients/clients.ts'
import { sendTo } from '../clients/garbage.ts'
import { assertSettled } from '../clients/history.ts'
import { type Cluster, startCluster, waitFor } from './cluster.ts'
import { ask, optionsFor } from './keys.ts'

export const NAMES = ['ref', 'broker', 'proxy', 'server-1', 'server-2', 'server-3']
const GROWTH_LIMIT_MB = 80

export type Endpoint = { peer: string }

export type Target = {
  cluster: Cluster
  /** The endpoints of the servers. */
  endpoints: Endpoint[]
  /** All endpoints that take requests: of broker, ref and servers. */
  requestUrls: string[]
  /**
   * Checks that no process was restarted, that memory has hardly grown, that every log line is one record, and that the cluster
   * works.
   */
  assertUnharmed(print: (line: string) => void): Promise<void>
}

/** Starts a cluster and uses it, garbage included, so that the memory for normal work does not count as growth. */
export async function startTarget(): Promise<Target> {
  const cluster = await startCluster({ asShipped: true })
  try {
    return await prepare(cluster)
  } catch (error) {
    await cluster.stop()
    throw error
  }
}

async function prepare(cluster: Cluster): Promise<Target> {
  await cluster.ready
  const { servers } = (await ask(cluster.config.refUrl, 'status')) as unknown as { servers: { endpoint: Endpoint }[] }
  const endpoints = servers.map(({ endpoint }) => endpoint)
  assert.equal(endpoints.length, 3)
  const requestUrls = [cluster.config.brokerUrls[0]!, cluster.config.refUrl, ...endpoints.map(({ peer }) => peer)]
  await assertItWorks(cluster, 1000)
  for (const url of requestUrls) await sendTo(url, 1, 200, optionsFor(cluster.config, url))
  const before = new Map(NAMES.map((name) => [name, memoryOf(cluster, name)]))
  const growth = (name: string): number => Math.round(memoryOf(cluster, name) - before.get(name)!)
  const describe = (): string => `memory grew, MB: ${NAMES.map((name) => `${name} ${growth(name)}`).join(', ')}`
  const assertUnharmed = async (print: (line: string) => void): Promise<void> => {
    await assertItWorks(cluster, 30)
    for (const name of NAMES) assert.equal(cluster.starts(name), 1, `${name} died:\n${cluster.log().slice(-4000)}`)
    await waitFor(() => NAMES.every((name) => growth(name) < GROWTH_LIMIT_MB), describe)
    print(describe())
    for (const line of cluster.log().split('\n')) assert.doesNotThrow(() => JSON.parse(line), `a forged line: ${line}`)
  }
  return { cluster, endpoints, requestUrls, assertUnharmed }
}

/** Resident memory, MB. */
function memoryOf(cluster: Cluster, name: string): number {
  const status = readFileSync(`/proc/${cluster.pid(name)}/status`, 'utf8')
  return Number(/VmRSS:\s+(\d+) kB/.exec(status)![1]) / 1024
}

let writers = 0

/** Writes through the cluster, and checks that no message is lost and that all files are equal. */
async function assertItWorks(cluster: Cluster, messages: number): Promise<void> {
  const client = connect({ broker: cluster.config.brokerUrls })
  try {
    const call = retrying(client)
    const users = Array.from({ length: 4 }, () => `writer-${++writers}`)
    await prepareChat(call, 'working', users)
    const all = users.map((user) => startWriter({ ask: call, user, channel: 'working' }))
    await Promise.all(all.map((writer) => writer.more(Math.ceil(messages / all.length))))
    for (const writer of all) await writer.stop()
    const operations = all.flatMap((writer) => writer.operations)
    assert.deepEqual(
      operations.filter(({ result }) => result !== 'ok'),
      [],
    )
    await assertSettled(cluster, operations, users)
  } finally {
    await client.close(0)
  }
}
