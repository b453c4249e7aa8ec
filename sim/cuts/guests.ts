/** Guests write under names that the operator may erase. Each name and each text is unique, so that a search finds it. */
import type { Data } from '../../src/protocol/envelope.ts'
import { CATALOGUE } from '../../src/services/music/tracks.ts'
import type { Caller } from '../queues/callers.ts'
import type { World } from '../world.ts'

/** All guests publish here, and in rooms of their own. */
export const LOBBY = 'lobby'
const THINK_MS = 120

export type Names = { user: string; channel: string; key: string }
export type Guest = { names: Names; rename(kind: keyof Names): void }

export function startGuest(world: World, caller: Caller, others: readonly Guest[]): Guest {
  const { random } = world
  let count = 0
  const unique = (kind: string): string => `${kind}-${caller.name.replace('.', '')}-${++count}x`
  const names: Names = { user: '', channel: '', key: '' }
  const due: [string, Data][] = [['channel', { channel: LOBBY }]]
  const rename = (kind: keyof Names): void => {
    names[kind] = unique(kind)
    if (kind !== 'key') due.push([kind === 'user' ? 'login' : 'channel', { [kind]: names[kind] }])
  }
  const draw = (): [string, Data] => {
    const { user, key } = names
    const other = random.pick(others).names
    const channel = random.pick([LOBBY, LOBBY, names.channel, names.channel, other.channel])
    const kind = random.next()
    if (kind < 0.4) return ['publish', { user, channel, message: unique('text') }]
    if (kind < 0.65) return ['publish', { user, channel: LOBBY, key, payload: unique('text') }]
    if (kind < 0.8) return ['message', { src: user, dst: other.user, message: unique('text') }]
    if (kind < 0.9) return ['play', { user, track: CATALOGUE[0]!.id, note: unique('text') }]
    if (kind < 0.94) return ['profile.set', { user, about: unique('text') }]
    return kind < 0.97 ? ['playlist.create', { user, name: unique('list') }] : ['login', { user }]
  }
  const next = (): void => {
    if (world.raging) caller.call(...(due.shift() ?? draw()), rest)
  }
  const rest = (): void => caller.after(random.between(0, THINK_MS), next)
  for (const kind of ['user', 'channel', 'key'] as const) rename(kind)
  rest()
  return { names, rename }
}
