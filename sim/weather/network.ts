/** The simulated network: delays, loses, repeats and reorders messages, and cuts links for a while. */

import { countFault, type Link, note, type World } from '../world.ts'
import { compute } from './cpu.ts'

/**
 * `topic`: PUB to SUB. `direct`: between servers, and to and from ref. `request`: from clients through the broker to servers,
 * and back.
 */
export type Channel = 'topic' | 'direct' | 'request'

/** The longest delay after the faults. */
const CALM_MS = 3
const SLOW_REF_MS = [200, 400] as const

/**
 * Carries a message, unless the weather loses it. Requests and replies are not repeated here, because the clients' retries do
 * that.
 * @param type the kind of a message between servers, for the recorder
 */
export function carry(
  world: World,
  from: string,
  to: string,
  channel: Channel,
  deliver: () => void,
  type?: string,
): void {
  const { random, weather } = world
  const link = linkOf(world, from, to)
  const clock = world.trace.sent(from)
  const recordArrival = world.recorder?.sent(from, to, type)
  const arriveAfter = (delay: number): void => {
    const number = ++link.sent
    if (channel === 'request') world.underway++
    const arrive = (): void => {
      if (channel === 'request') world.underway--
      if (number < link.arrived) countFault(world, 'message overtaken')
      else link.arrived = number
      world.trace.received(to, clock)
      recordArrival?.()
      deliver()
    }
    world.schedule.after(delay, weather.cpu === null ? arrive : () => compute(world, 'message', arrive))
  }
  if (world.keepsOrder && channel === 'topic') return arriveAfter(CALM_MS)
  if (!world.raging) return arriveAfter(random.between(1, CALM_MS))
  if (world.cuts.has(link.name)) return countFault(world, 'message cut off')
  if (random.chance(channel === 'topic' ? weather.topicLoss : weather.directLoss))
    return countFault(world, 'message lost')
  arriveAfter(weather.slowRef && from === 'ref' ? random.between(...SLOW_REF_MS) : delay(world, link))
  if (channel === 'request' || !random.chance(weather.doubled)) return
  countFault(world, 'message doubled')
  arriveAfter(delay(world, link))
}

function linkOf({ links }: World, from: string, to: string): Link {
  let ofSender = links.get(from)
  if (ofSender === undefined) {
    ofSender = new Map()
    links.set(from, ofSender)
  }
  let link = ofSender.get(to)
  if (link === undefined) {
    link = { name: `${from}>${to}`, sent: 0, arrived: 0 }
    ofSender.set(to, link)
  }
  return link
}

/** The delay of a message. Some links are slow in one direction, and now and then a message is very late. */
function delay(world: World, { name }: Link): number {
  const { random, weather } = world
  const late = weather.lateness > 0 && random.chance(weather.lateness)
  if (late) countFault(world, 'message late')
  const slow = weather.slowLinks.has(name)
  if (slow) countFault(world, 'slow link')
  return random.between(1, weather.delay) * (late ? 10 : 1) * (slow ? 8 : 1)
}

/**
 * Cuts the links from `a` to others for a while: in both directions if `both`, otherwise in one, chosen at random for each
 * link.
 * @param most longest time, ms
 */
export function cutLinks(
  world: World,
  a: string,
  others: readonly string[],
  both: boolean,
  kind: string,
  most = world.weather.repair,
): void {
  const links = others.flatMap((b) =>
    both ? [`${a}>${b}`, `${b}>${a}`] : [world.random.chance(0.5) ? `${a}>${b}` : `${b}>${a}`],
  )
  countFault(world, both ? kind : `${kind}, one way`)
  note(world, a, `cut off: ${links.join(' ')}`)
  cutFor(world, links, world.random.between(100, most))
}

/** Cuts directed links, each `from>to`, for some ms. */
export function cutFor(world: World, links: readonly string[], ms: number): void {
  world.timesCut++
  for (const link of links) world.cuts.add(link)
  world.schedule.after(ms, () => {
    for (const link of links) world.cuts.delete(link)
  })
}
