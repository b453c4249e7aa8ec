/** Rule 7: a closed cluster stays closed, and a login gets what its permissions say (A11 to A15, and Q120). */
import { rmSync } from 'node:fs'
import type { FullClient } from '../../../src/client/client.ts'
import { closedNoteOf } from '../../../src/platform/config/stored-marks.ts'
import { askStorage } from '../../../src/platform/net/ask-storage.ts'
import { type AgeingNode, DAY_MS, type Rule } from '../node.ts'
import { add, declare, overAmqp, receive, send } from '../work.ts'

const PASSWORD = 'secret'
const QUEUE = 'letters'
const ACKED = 'is-acked'
const OPEN = 'is-open'
/** A client repeats its request until a restarted broker takes it. */
const PATIENT = { deadlineMs: 60_000 }

const addUser = (node: AgeingNode, name: string, read: string): Promise<void> =>
  node.provision(async (stored) => {
    await stored.put('users', { name, password: PASSWORD, tags: [] })
    await stored.put('permissions', { user: name, vhost: '/', configure: '', write: '', read })
  })

async function asClient<Result>(
  node: AgeingNode,
  login: { user: string; password: string } | undefined,
  use: (client: FullClient) => Promise<Result>,
): Promise<Result> {
  const client = node.connect(login)
  return use(client).finally(() => client.close(0))
}

async function judgeClosed(node: AgeingNode, when: string): Promise<void> {
  const read = (user?: string, password = PASSWORD): Promise<string | null> =>
    node.refusalOf(() =>
      asClient(node, user === undefined ? undefined : { user, password }, (client) =>
        client.call('history', { channel: 'jobs' }, PATIENT),
      ),
    )
  const demands: [who: string, refusal: string | null, wanted: RegExp][] = [
    ['a guest', await read(), /needs a name and a password/],
    ['guest:guest', await read('guest', 'guest'), /wrong name or password/],
    ['a wrong password', await read('ana', 'wrong'), /wrong name or password/],
    ['a user without the permission', await read('rui'), /lacks the permission read/],
    ['guest over AMQP', await node.refusalOf(() => overAmqp(node, async () => {})), /ACCESS.REFUSED/],
    ['a user with the permission', await read('ana'), /^served$/],
  ]
  for (const [who, refusal, wanted] of demands)
    if (!wanted.test(refusal ?? 'served'))
      node.failures.push(`${when}, the answer to ${who} is: ${refusal ?? 'served'}`)
}

async function staysClosed(node: AgeingNode): Promise<void> {
  await declare(node, 'jobs')
  await declare(node, 'other')
  await add(node, 'jobs')
  await add(node, 'other')
  await addUser(node, 'ana', '^jobs$')
  await addUser(node, 'rui', '^other$')
  await node.provision((stored) => stored.delete('users', { name: 'guest' }))
  await judgeClosed(node, 'after the deletion of guest')
  await node.restart()
  await judgeClosed(node, 'after a restart')
  const { cuts } = node.state.storage
  await askStorage(node.tools, 'erase', { kind: 'channel', channel: 'other' })
  await node.until('a compaction', () => node.state.storage.cuts > cuts)
  await node.pass(30 * DAY_MS)
  await node.restart()
  await judgeClosed(node, 'after a compaction')
  // A backup has only the events and their snapshot, so a restored node must find its users there.
  rmSync(closedNoteOf(node.folder))
  await node.restart()
  await judgeClosed(node, 'without the note of its server, as after a restore')
}

async function readsOnlyOpen(node: AgeingNode): Promise<void> {
  await overAmqp(node, async (channel) => {
    await channel.assertQueue(QUEUE)
    await send(channel, QUEUE, ACKED)
    await receive(channel, QUEUE)
    await node.until('the ack', () => node.state.queues.byName.get(QUEUE)!.jobs.size === 0)
    await send(channel, QUEUE, OPEN)
  })
  await addUser(node, 'ana', `^${QUEUE}$`)
  for (const when of ['at first', 'after a restart']) {
    const textsFor = async (client: FullClient): Promise<string[]> => {
      const { items } = await client.call('history', { channel: QUEUE }, PATIENT)
      return items.map(({ payload }) => String(Buffer.from(payload as Uint8Array)))
    }
    const [all, own] = [
      await textsFor(node.client),
      await asClient(node, { user: 'ana', password: PASSWORD }, textsFor),
    ]
    if (`${all}` !== `${[ACKED, OPEN]}` || `${own}` !== OPEN)
      node.failures.push(`${when}, a user with the permission read gets [${own}] of the messages [${all}]`)
    await node.restart()
  }
}

const CASES: Readonly<Record<string, (node: AgeingNode) => Promise<void>>> = {
  closed: staysClosed,
  'only-open': readsOnlyOpen,
}

export const logins: Rule = {
  cases: Object.keys(CASES),
  withChecklist: [],
  sharesNode: false,
  judge: (node, [name]) => CASES[name!]!(node),
}
