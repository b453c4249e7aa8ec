/**
 * The stranger has no key, and tries what K13 forbids. It claims the names of guests and erases them, asks for
 * policies, deletes channels, and makes queues in the middle of a channel. The simulator has no accounts, so it makes a
 * claim's events itself.
 */
import type { Data } from '../../src/protocol/envelope.ts'
import { STORE_HASH } from '../../src/protocol/names.ts'
import { STORAGE_LIMITS } from '../../src/protocol/storage.ts'
import { recordsClaims } from '../../src/upgrade/stored-rules.ts'
import type { Cluster } from '../cluster/types.ts'
import type { Callers } from '../queues/callers.ts'
import { type Guest, LOBBY } from './guests.ts'

const REST_MS = 1200
/** Between two of its requests, the guests write on. */
const THINK_MS = 150

type Request = [service: string, data: Data]

export function startStranger(
  { world, check }: Cluster,
  callers: Callers,
  guests: readonly Guest[],
): { isDone: boolean } {
  const { random, weather } = world
  const caller = callers.open('guest')
  const stranger = { isDone: false }
  let count = 0
  const claimAndErase = (user: string, hash: string): Request[] => [
    // The release with the first level has stored no such field.
    ['login', recordsClaims(check.level()) ? { user, claim: true } : { user }],
    [STORE_HASH, { user, hash, replaces: null }],
    [STORE_HASH, { user, hash, replaces: hash }],
    ['publish', { user, channel: LOBBY, message: `text-0-${count}x` }],
    ['account.erase', { user, token: 'checked' }],
  ]
  /** It also tries the channels of others. */
  const makeAndDelete = (channel: string): Request[] => [
    ['queue.set', { queue: channel, keep_ms: STORAGE_LIMITS.leastMs, deletable: random.chance(0.8) }],
    ['enqueue', { channel, payload: `text-0-${count}x` }],
    ['queue.delete', { queue: channel }],
    ['channel.delete', { channel }],
    ['channel.delete', { channel: random.pick([LOBBY, random.pick(guests).names.channel]) }],
  ]
  const draw = (): Request[] => {
    const name = `stranger-${++count}x`
    // The ledger of a weather with queues knows only its own.
    if (weather.queues !== null || random.chance(0.4))
      return claimAndErase(random.chance(0.8) ? random.pick(guests).names.user : name, `hash-${count}`)
    if (weather.terms && random.chance(0.6)) return makeAndDelete(name)
    const settings = random.chance(0.3) ? { keep_ms: STORAGE_LIMITS.leastMs } : { channel: LOBBY, from: 1 }
    return [
      ['queue.set', { queue: name, ...settings }],
      ['queue.delete', { queue: name }],
    ]
  }
  const send = ([first, ...rest]: Request[]): void => {
    if (first !== undefined) caller.call(...first, () => caller.after(random.between(0, THINK_MS), () => send(rest)))
    else if (world.raging) caller.after(random.between(0, REST_MS), () => send(draw()))
    else stranger.isDone = true
  }
  send([])
  return stranger
}
