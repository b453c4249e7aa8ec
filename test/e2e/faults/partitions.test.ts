/** Cuts the network between chosen processes, in one direction or both, and mends it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect } from '../../../src/client/client.ts'
import { type LogRecord, waitFor } from '../../support/cluster/cluster.ts'
import { between, type Direction } from '../../support/hostile/network.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { startTrial, type Trial } from '../../support/hostile/trial.ts'

const skip = isMissing('proc')

/** Cuts links, lets clients work, mends the links, and waits until the cluster is whole. @returns how many pieces were held back */
async function cutWhile(
  { hostile, load }: Trial,
  directions: readonly Direction[],
  work: () => Promise<unknown> = () => load.more(20),
): Promise<number> {
  const { network } = hostile
  await load.more(3)
  const before = network.held()
  network.cut(directions)
  await work()
  // If no client traffic uses these links, heartbeats do.
  await waitFor(() => network.held() > before, `something to be held back between ${JSON.stringify(directions)}`)
  network.mend()
  await hostile.whole()
  return network.held() - before
}

const all = (from: string, others: readonly string[]): Direction[] => others.map((to) => ({ from, to }))
const reverse = (directions: Direction[]): Direction[] => directions.map(({ from, to }) => ({ from: to, to: from }))

test('one server is cut off from all processes, in both directions and in one', { skip }, async (t) => {
  const trial = await startTrial(t, { network: true })
  const others = trial.hostile.names.filter((name) => name !== 'server-2')
  const both = await cutWhile(trial, between('server-2', others))
  const out = await cutWhile(trial, all('server-2', others))
  const into = await cutWhile(trial, reverse(all('server-2', others)))
  t.diagnostic(`held back: ${both} in both directions, ${out} from it, ${into} to it`)
  await trial.finish()
})

test('single links are cut: from a server to ref, to the broker, to the proxy, and to another server', {
  skip,
}, async (t) => {
  const trial = await startTrial(t, { network: true })
  const { cluster } = trial.hostile
  const isLeftOut = (): boolean =>
    cluster.records().some(({ msg, left_out }) => msg === 'new view' && (left_out as number[]).includes(1))
  const unheard = async (): Promise<unknown> => {
    await waitFor(isLeftOut, 'ref to leave out whom it does not hear')
    // The other servers tell it. Otherwise it would go on taking requests whose events no other server accepts.
    await waitFor(async () => !(await cluster.isReady('server-1')), 'server-1 to know that it is left out')
    return trial.load.more(20)
  }
  const held = [await cutWhile(trial, between('server-1', ['ref']), unheard)]
  // The link to the proxy has no heartbeats, so a new subscription provides the traffic.
  const listener = connect({ broker: cluster.config.brokerUrls, proxy: cluster.config.proxyOutUrls })
  t.after(() => listener.close(0))
  const subscribed = (): Promise<unknown> =>
    Promise.all([listener.subscribe('news', { live: true }).ready, trial.load.more(20)])
  held.push(await cutWhile(trial, between('server-1', ['proxy']), subscribed))
  for (const other of ['broker', 'server-3']) held.push(await cutWhile(trial, between('server-1', [other])))
  t.diagnostic(`held back: ${held.join(', ')}`)
  await trial.finish()
})

test('if two servers have no route to each other, ref excludes one and ordering continues', {
  skip,
}, async (t) => {
  const trial = await startTrial(t, { network: true })
  const { cluster } = trial.hostile
  await cutWhile(trial, between('server-1', ['server-2', 'proxy']), async () => {
    const leftOut = ({ msg, left_out }: LogRecord): boolean => msg === 'new view' && String(left_out) === '2'
    await waitFor(() => cluster.records().some(leftOut), 'ref to leave out the one with the higher rank')
    const seen = cluster.records().length
    const ordering = (): unknown[] =>
      cluster.records().flatMap(({ msg, process: name }, i) => (i >= seen && msg === 'replicated' ? [name] : []))
    await waitFor(() => ['server-1', 'server-3'].every((name) => ordering().includes(name)), 'both others to order')
    await trial.load.more(5)
  })
  await trial.finish()
})

test('if no server can reach another, no write is answered OK and then lost', { skip }, async (t) => {
  const trial = await startTrial(t, { network: true })
  const { network, servers } = trial.hostile
  const before = network.held()
  network.cut(servers.flatMap((server) => between(server, [...servers, 'proxy'])))
  const unavailable = (): number =>
    trial.load.operations().filter(({ error }) => /^unavailable|timeout|EAGAIN/.test(error)).length
  await waitFor(() => unavailable() >= 3, 'writes to be refused')
  network.mend()
  await trial.hostile.whole()
  assert.ok(network.held() > before)
  t.diagnostic(`${unavailable()} writes were refused`)
  await trial.finish()
})
