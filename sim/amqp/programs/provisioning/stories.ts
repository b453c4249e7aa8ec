/** Each story has names of its own, and states what its confirmed writes promise. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message } from 'amqplib'
import type { Data } from '../../../../src/protocol/envelope.ts'
import type { Look } from '../../ledger/provisioning.ts'
import { fail } from '../../ledger/records.ts'
import { ALL, type Operator, type Session } from './operator.ts'

export type Story = (operator: Operator, name: string) => Promise<void>

/** The virtual host of all users, with the queue `vault`. */
export const OFFICE = 'office'
const CLOSING_MS = 60_000
const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' }

/** A user gets access, and loses it in one of four ways. */
export const user: Story = async (operator, name) => {
  const { claims, stage } = operator
  const [path, permissions, login] = [`users/${name}`, `permissions/${OFFICE}/${name}`, `${name}:first`]
  await operator.write(name, 'PUT', path, { password: 'first', tags: '' })
  await operator.write(name, 'PUT', permissions, ALL)
  await claims.add(name, 'lost', `${name} may log in`, operator.admits(login, OFFICE, true))
  const held = await operator.open(login, OFFICE)
  const publish = (session: Session): Promise<boolean> =>
    operator.send(session, '', 'vault', stage.ledger.newMessage().body)
  if (typeof held !== 'string') await publish(held)
  await sleep(stage.random.between(1, 1500))

  const how = stage.random.pick(['password changed', 'permission narrowed', 'permission cleared', 'user deleted'])
  claims.withdraw(name)
  if (how === 'password changed') await operator.write(name, 'PUT', path, { password: 'second', tags: '' })
  else if (how === 'permission narrowed') await operator.write(name, 'PUT', permissions, { ...ALL, write: '^$' })
  else await operator.write(name, 'DELETE', how === 'user deleted' ? path : permissions)
  stage.ledger.count(how)

  const isJudged = typeof held !== 'string' && !claims.isDoubted(name)
  if (isJudged && how !== 'password changed' && stage.random.chance(0.5)) {
    await Promise.race([held.closed, sleep(CLOSING_MS)])
    if (held.isOpen) fail('wrong', `the connection of ${name} stays open after this was confirmed: ${how}`)
  } else if (isJudged && how !== 'password changed' && (await publish(held)))
    fail('wrong', `an open connection of ${name} publishes after this was confirmed: ${how}`)
  if (typeof held !== 'string') held.close()

  const cannotPublish: Look = async () => {
    const session = await operator.open(login, OFFICE)
    return typeof session === 'string' ? null : !(await publish(session).finally(session.close))
  }
  const look = how === 'permission narrowed' ? cannotPublish : operator.admits(login, OFFICE, false)
  await claims.add(name, 'wrong', `${name} has lost its access (${how})`, look)
  if (how === 'password changed')
    await claims.add(name, 'lost', `${name} has a new password`, operator.admits(`${name}:second`, OFFICE, true))
}

/** Empties some queues. If it held their messages, the servers would have no memory to load further ones. */
function takeAll(operator: Operator, vhost: string, queues: readonly string[]): Promise<string[][] | null> {
  return operator.inSession(vhost, async ({ channel }) => {
    const all: string[][] = []
    for (const queue of queues) {
      all.push([])
      const get = () => channel.get(queue, { noAck: true })
      for (let got = await get(); got !== false; got = await get()) all.at(-1)!.push(`${got.content}`)
    }
    return all
  })
}

/** Only a calm cluster can tell, because a lost connection keeps its messages for a while. */
function has(operator: Operator, vhost: string, queues: string[], test: (bodies: string[][]) => boolean): Look {
  let bodies: string[][] | null = null
  return async () => {
    if (operator.stage.draining.signal.aborted) bodies ??= await takeAll(operator, vhost, queues)
    return bodies && test(bodies)
  }
}

const hasEachOnce = (found: readonly string[], wanted: readonly string[]): boolean =>
  new Set(found).size === found.length && wanted.every((body) => found.includes(body))

/** A virtual host gets a route and messages. Then it stays, or loses a part, or is deleted and perhaps made again. */
export const tenant: Story = async (operator, name) => {
  const { claims, stage } = operator
  const [queue, exchange, binding] = [`queues/${name}/q`, `exchanges/${name}/x`, `bindings/${name}/e/x/q/q`]
  const exists = (path: string): Promise<void> =>
    claims.add(name, 'lost', `${path} exists`, operator.sees(path, Boolean))
  const isGone = (path: string): Promise<void> =>
    claims.add(
      name,
      'wrong',
      `${path} is deleted`,
      operator.sees(path, (found) => found === null),
    )
  await operator.addVhost(name)
  await operator.write(name, 'PUT', queue, { durable: true })
  await operator.write(name, 'PUT', exchange, { type: 'direct', durable: true })
  await operator.write(name, 'POST', binding, { routing_key: 'k' })
  for (const path of [queue, exchange, `${binding}/k`]) await exists(path)
  const sent: string[] = []
  for (let left = stage.random.between(1, 4); left > 0; left--) {
    const payload = `${stage.ledger.newMessage().body}`
    const message = { routing_key: 'k', payload, payload_encoding: 'string', properties: {} }
    const answer = await operator.ask('POST', `${exchange}/publish`, message)
    if (answer?.status === 200 && (answer.json as Data).routed === true) sent.push(payload)
    else if (answer !== null && !claims.isDoubted(name)) fail('lost', `a publish to ${exchange} is not routed`)
  }

  const how = stage.random.pick(['kept', 'unbound', 'purged', 'queue deleted', 'deleted', 'deleted'])
  if (how !== 'kept') claims.withdraw(name)
  if (how === 'unbound') await operator.write(name, 'DELETE', `${binding}/k`).then(() => isGone(`${binding}/k`))
  if (how === 'queue deleted') return operator.write(name, 'DELETE', queue).then(() => isGone(queue))
  if (how === 'purged') await operator.write(name, 'DELETE', `${queue}/contents`)
  if (how !== 'deleted') {
    const isRight = ([bodies]: string[][]): boolean =>
      how === 'purged' ? !sent.some((body) => bodies!.includes(body)) : hasEachOnce(bodies!, sent)
    return claims.add(name, 'lost', `${queue} has the right messages (${how})`, has(operator, name, ['q'], isRight))
  }

  await operator.write(name, 'DELETE', `vhosts/${name}`)
  stage.ledger.count('virtual host deleted')
  const hasNoNativeQueue: Look = async () =>
    stage.draining.signal.aborted
      ? ![...stage.cluster.servers[0]!.state.queues.byName.keys()].some((native) => native.startsWith(`amqp.${name}/`))
      : null
  if (stage.random.chance(0.5)) await isGone(`vhosts/${name}`)
  else await operator.addVhost(name).then(() => Promise.all([isGone(queue), isGone(exchange)]))
  await claims.add(name, 'wrong', `the messages of ${name} are deleted`, hasNoNativeQueue)
}

/** A running queue gets a policy with dead letters, then a limit, and then none. No message may get lost on the way. */
export const policy: Story = async (operator, name) => {
  const { claims, stage } = operator
  const path = `policies/${name}/p`
  const setPolicy = (definition: Data): Promise<void> =>
    operator.write(name, 'PUT', path, { pattern: '^work$', definition, 'apply-to': 'queues' })
  const sent: string[] = []
  const send = async (session: Session, count: number): Promise<string[]> => {
    const bodies = Array.from({ length: count }, () => stage.ledger.newMessage({ bytes: 20 }).body)
    const answers = await Promise.all(bodies.map((body) => operator.send(session, '', 'work', body)))
    const confirmed = bodies.filter((_, at) => answers[at]).map(String)
    sent.push(...confirmed)
    return confirmed
  }
  await operator.addVhost(name)
  for (const queue of ['work', 'dead']) await operator.write(name, 'PUT', `queues/${name}/${queue}`, { durable: true })

  // These messages are delivered while the queue makes no dead letters, and are rejected when it does.
  let hasPolicy: Promise<void> | undefined
  const rejected = await operator.inSession(name, async (session) => {
    await send(session, 12)
    const held = [await session.channel.get('work'), await session.channel.get('work')].filter(Boolean) as Message[]
    hasPolicy = setPolicy(TO_DEAD)
    await hasPolicy
    if (claims.isDoubted(name) || !session.isOpen) return []
    for (const message of held) session.channel.reject(message, false)
    await session.channel.checkQueue('work')
    return held.map(({ content }) => `${content}`)
  })
  await (hasPolicy ?? setPolicy(TO_DEAD))
  if (rejected?.length) stage.ledger.count('policy gives dead letters to delivered messages')

  await setPolicy({ ...TO_DEAD, 'max-length': 3 })
  // A rejection that is still on its way would have no dead letter without the policy.
  const how = rejected === null || stage.random.chance(0.3) ? 'kept' : 'deleted'
  let later: string[] = []
  if (how === 'deleted') {
    const meanwhile = operator.inSession(name, (session) => send(session, 20))
    await sleep(stage.random.between(0, 5 * stage.cluster.log.commitMs))
    await operator.write(name, 'DELETE', path)
    await meanwhile
    later = (await operator.inSession(name, (session) => send(session, 5))) ?? []
    stage.ledger.count('policy deleted')
  }
  const shows = operator.sees(`queues/${name}/work`, (queue) => (queue?.policy === 'p') === (how === 'kept'))
  await claims.add(name, 'lost', `the policy of ${name} is ${how}`, shows)
  const isRight = ([work, dead]: string[][]): boolean =>
    hasEachOnce([...work!, ...dead!], sent) &&
    hasEachOnce(work!, later) &&
    hasEachOnce(dead!, rejected ?? []) &&
    (how === 'deleted' || work!.length <= 3)
  const text = `each message of ${name} is in its queue or a dead letter, by the policy of its time`
  await claims.add(name, 'lost', text, has(operator, name, ['work', 'dead'], isRight))
}
