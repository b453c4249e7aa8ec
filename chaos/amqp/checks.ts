/**
 * The verdict on a run with AMQP clients. It compares their ledger with the files, once all queues are empty.
 *
 * - A1. A confirmed message is in each of its queues once, and is delivered. It leaves only by an ack or a rejection.
 * - A2. The messages of one channel keep their order. One that comes back has its old place.
 * - A3. A second delivery has `redelivered`. Nothing that was acked before `channel.close-ok` comes again.
 * - A4. The messages of a closed channel or a dead listener come back in one event.
 * - A5. No line of an old term has an effect.
 */
import type { Line } from '../../test/support/clients/history.ts'
import {
  bodyOf,
  type ConsumerChannel,
  DEAD_LETTERS,
  type Delivery,
  FANOUT,
  GREETINGS,
  type Ledger,
  type PublisherChannel,
  QUEUES,
} from './ledger.ts'
import { type Handout, type QueueStory, type Replay, replay, type Stored } from './replay.ts'

export type Findings = Record<'A1' | 'A2' | 'A3' | 'A4' | 'A5', string[]>

type Channel = ConsumerChannel & { term: number }
type Seen = Delivery & { channel: Channel }

/** @param lines those of all files, in their order */
export function judgeAmqp(ledger: Ledger, lines: readonly Line[]): { findings: Findings; replayed: Replay } {
  const replayed = replay(lines, [...QUEUES, GREETINGS])
  const storyOf = (queue: string): QueueStory => replayed.queues.get(queue)!
  const findings: Findings = { A1: [], A2: [...replayed.unexplained], A3: [], A4: [], A5: [] }
  findings.A5 = replayed.late.effective.map((n) => `line ${n} is of an old term, and was not skipped`)
  const terms = new Map(storyOf(GREETINGS).stored.map(({ body, term }) => [body, term]))
  const rejected = [...storyOf(DEAD_LETTERS.from).done].flatMap(([body, result]) => (result === 'rejected' ? body : []))
  const { sent, confirmed } = bodiesOf(ledger.publishers)

  for (const queue of QUEUES) {
    const note = (invariant: keyof Findings, all: Iterable<string>): void => {
      for (const what of all) findings[invariant].push(`${queue}: ${what}`)
    }
    const story = storyOf(queue)
    const channels = ledger.consumers
      .filter((channel) => channel.queue === queue)
      .map((channel) => ({ ...channel, term: terms.get(channel.name) ?? 0 }))
    const all = channels.flatMap((channel) => channel.deliveries.map((delivery) => ({ ...delivery, channel })))
    const seen = groupBy(
      all.sort((a, b) => a.at - b.at),
      ({ body }) => body,
    )
    const handouts = groupBy(story.handouts, ({ term }) => term)
    const handoutsOfBody = groupBy(story.handouts, ({ body }) => body)
    const positions = new Map(story.stored.map(({ body, n }) => [body, n]))

    const isOfFanout = FANOUT.queues.some((name) => name === queue)
    note('A1', isOfFanout ? checkCopies(story.stored, confirmed, sent) : checkCopies(story.stored, rejected, rejected))
    note('A1', checkEnds(story, seen))
    if (isOfFanout) note('A2', checkStoredOrder(story.stored))
    for (const deliveries of seen.values()) note('A3', checkRepeats(deliveries))
    for (const channel of channels) {
      note('A2', checkFirstDeliveries(channel, positions))
      note('A2', checkTurns(channel, handouts.get(channel.term) ?? []))
      note('A3', checkFlags(channel, handoutsOfBody))
      note('A4', checkReturn(channel, handoutsOfBody))
    }
  }
  return { findings, replayed }
}

const bodiesOf = (publishers: readonly PublisherChannel[]): Record<'sent' | 'confirmed', string[]> => ({
  sent: publishers.flatMap(({ name, sent }) => Array.from({ length: sent }, (_, index) => bodyOf(name, index))),
  confirmed: publishers.flatMap(({ name, confirmed }) => confirmed.map((index) => bodyOf(name, index))),
})

function groupBy<Item, Key>(items: readonly Item[], keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>()
  for (const item of items) {
    if (!groups.has(keyOf(item))) groups.set(keyOf(item), [])
    groups.get(keyOf(item))!.push(item)
  }
  return groups
}

function* checkCopies(stored: readonly Stored[], must: readonly string[], may: readonly string[]): Generator<string> {
  const [copies, allowed] = [groupBy(stored, ({ body }) => body), new Set(may)]
  for (const body of must) if (!copies.has(body)) yield `${body} is lost`
  for (const [body, { length }] of copies) {
    if (length > 1) yield `${body} is stored ${length} times`
    if (!allowed.has(body)) yield `${body} is stored, but nobody sent it`
  }
}

function* checkEnds({ stored, done }: QueueStory, seen: ReadonlyMap<string, Seen[]>): Generator<string> {
  for (const { body } of stored) {
    const answer = done.get(body) === 'rejected' ? 'reject' : 'ack'
    if (!seen.has(body)) yield `${body} was never delivered`
    else if (!done.has(body)) yield `${body} is still in the queue`
    else if (!seen.get(body)!.some((one) => one.answer === answer)) yield `${body} has left without its ${answer}`
  }
}

function* checkStoredOrder(stored: readonly Stored[]): Generator<string> {
  const newest = new Map<string, number>()
  for (const { body } of stored) {
    const [channel, index] = body.split('/') as [string, string]
    const before = newest.get(channel) ?? 0
    if (Number(index) < before) yield `${body} is stored after ${bodyOf(channel, before)}`
    newest.set(channel, Number(index))
  }
}

function* checkFirstDeliveries({ name, deliveries }: Channel, positions: Map<string, number>): Generator<string> {
  const firsts = deliveries.filter(({ redelivered }) => !redelivered).map(({ body }) => body)
  for (const [index, body] of firsts.slice(1).entries())
    if (positions.get(body)! < positions.get(firsts[index]!)!) yield `${name} got ${body} after ${firsts[index]}`
}

/** A channel gets some of what its term has handed out, in that order. The model always hands out the oldest. */
function* checkTurns({ name, deliveries }: Channel, handouts: readonly Handout[]): Generator<string> {
  let next = 0
  for (const { body, redelivered } of deliveries) {
    while (next < handouts.length && (handouts[next]!.body !== body || handouts[next]!.attempt > 1 !== redelivered))
      next++
    if (next++ >= handouts.length) return yield `${name} got ${body} out of turn`
  }
}

/** @param deliveries those of one message, in the order of their arrival */
function* checkRepeats(deliveries: readonly Seen[]): Generator<string> {
  for (const [index, { body, redelivered, at, channel }] of deliveries.entries()) {
    // A paused listener may still send what it had taken before its term ended.
    const earlier = deliveries.slice(0, index).filter((one) => one.channel.term <= channel.term)
    if (earlier.length > 0 && !redelivered) yield `${channel.name} got ${body} again, without redelivered`
    const final = earlier.find(
      (one) => (one.answer === 'ack' || one.answer === 'reject') && (one.channel.closedAt ?? at) < at,
    )
    if (final) yield `${channel.name} got ${body}, although ${final.channel.name} had closed after its ${final.answer}`
  }
}

/** The files also know of the deliveries that no client has seen. */
function* checkFlags({ name, term, deliveries }: Channel, handouts: Map<string, Handout[]>): Generator<string> {
  for (const { body, redelivered } of deliveries)
    if (!redelivered && !handouts.get(body)?.some((one) => one.term === term && one.attempt === 1))
      yield `${name} got ${body} without redelivered, but its term did not have the first attempt`
}

function* checkReturn({ name, term, deliveries }: Channel, handouts: Map<string, Handout[]>): Generator<string> {
  const ends = deliveries
    .filter(({ answer }) => answer === null)
    .map(({ body }) => (handouts.get(body) ?? []).flatMap((one) => (one.term === term ? (one.endedAt ?? []) : [])))
  if (ends.length > 0 && !ends[0]!.some((at) => ends.every((others) => others.includes(at))))
    yield `no single event has returned the ${ends.length} messages that ${name} held at its end`
}
