/** Subscribers of the proxy that never read, or pause for a while. Other subscribers must not be affected. */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type Client, connect, type ReplyOf } from '../../../src/client/client.ts'
import { prepareChat, retrying } from '../../support/clients/clients.ts'
import { paddedText, textOf } from '../../support/clients/flood.ts'
import { openPeer } from '../../support/clients/zmtp.ts'
import { startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { assertPeaks, peaksOf, pretendContainer } from '../../support/memory.ts'
import { withCleanup } from '../processes/broker-harness.ts'
import { collect } from '../processes/proxy-parts.ts'

pretendContainer()

const BOUND_MIB = 512
const DEAF = 200
/** 60 MB: more than the kernel and the proxy together keep for one connection. */
const MESSAGES = 6000
const BYTES = 10_000

/** Publishes a range of messages, a few at a time. */
async function publish(client: Client, from: number, to: number): Promise<void> {
  let next = from
  const lane = async (): Promise<void> => {
    while (next < to) {
      const message = paddedText('ana', next++, BYTES)
      await client.call('publish', { user: 'ana', channel: 'samba', message }, { deadlineMs: 60_000 })
    }
  }
  await Promise.all(Array.from({ length: 10 }, lane))
}

/** Starts a process that subscribes. @returns the process, and the messages that it has received so far */
async function subscriberProcess(proxy: string, atEnd: (undo: () => unknown) => void) {
  const program = fileURLToPath(new URL('../../support/programs/subscriber-main.js', import.meta.url))
  const child = fork(program, [proxy, 'samba'], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  atEnd(() => child.kill('SIGKILL'))
  const heard = new Set<string>()
  child.on('message', (text) => heard.add(String(text)))
  await waitFor(() => heard.has('ready'), 'the subscriber process')
  return { child, heard }
}

/** Reads all texts of the channel from the history, page by page. */
async function readHistory(client: Client): Promise<Set<string>> {
  const texts = new Set<string>()
  for (let after: number | null = 0; after !== null;) {
    const page: ReplyOf<'history'> = await client.call('history', { channel: 'samba', limit: 1000, after })
    for (const { message } of page.items) texts.add(String(message).replace(/x+$/, '').trimEnd())
    after = page.next
  }
  return texts
}

test('stalled subscribers do not affect the others, and one that resumes finds the rest in the history', async (t) => {
  await withCleanup(async (atEnd) => {
    const cluster = await startCluster({ asShipped: true })
    atEnd(() => cluster.stop())
    await cluster.ready
    const { brokerPort, proxyOutPort } = cluster.config
    const proxy = `tcp://127.0.0.1:${proxyOutPort}`
    const client = connect({ broker: `tcp://127.0.0.1:${brokerPort}`, proxy })
    atEnd(() => client.close(0))
    await prepareChat(retrying(client), 'samba', ['ana'])
    const subscription = client.subscribe('samba', { live: true })
    await subscription.ready
    const good = collect(subscription)
    const stopped = await subscriberProcess(proxy, atEnd)
    const openDeaf = () => openPeer({ port: proxyOutPort, kind: 'SUB', topic: 'samba', deaf: true })
    const deaf = await Promise.all(Array.from({ length: DEAF }, openDeaf))
    atEnd(() => {
      for (const peer of deaf) peer.close()
    })
    await publish(client, 0, 20)
    await waitFor(() => stopped.heard.has(textOf('ana', 19).trimEnd()), 'the other subscriber to hear something')
    stopped.child.kill('SIGSTOP')
    await publish(client, 20, MESSAGES)
    await waitFor(
      () => good.length === MESSAGES,
      () => `${good.length} of ${MESSAGES} messages`,
    )
    assert.equal(subscription.missed, 0)
    stopped.child.kill('SIGCONT')
    // It receives only messages that are published from now on; the missed ones are in the history.
    let last = MESSAGES
    const later: string[] = []
    await waitFor(async () => {
      later.push(textOf('ana', last).trimEnd())
      await publish(client, last, ++last)
      return later.some((text) => stopped.heard.has(text))
    }, 'the subscriber that was stopped to hear something again')
    const history = await readHistory(client)
    for (let number = 0; number < last; number++) {
      const text = textOf('ana', number).trimEnd()
      assert.ok(history.has(text), `the history lacks "${text}"`)
    }
    await waitFor(() => deaf.every((peer) => !peer.connected()), 'those that do not read to be disconnected', 60_000)
    assertPeaks(cluster, BOUND_MIB)
    const heard = [...stopped.heard].length - 1
    t.diagnostic(`the stopped one heard ${heard} of ${last}; MiB: ${JSON.stringify(peaksOf(cluster))}`)
  })
})
