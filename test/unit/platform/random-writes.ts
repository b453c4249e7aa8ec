/** Random requests for every built-in service that writes. */
import type { Random } from '../../../sim/random.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { STORE_HASH } from '../../../src/protocol/names.ts'
import type { State } from '../../../src/services/index.ts'
import { CATALOGUE } from '../../../src/services/music/tracks.ts'

/** Plain names, two spellings of one name, twins, and texts that JSON must escape. */
const NAMES = ['ana', 'rui', 'josé', 'jose\u0301', 'сосо', 'coco', 'a "b" \\', '__proto__', '🎻 viola']

const name = (random: Random): string => (random.chance(0.8) ? random.pick(NAMES) : `n-${random.text()}`)
const track = (random: Random): string => random.pick(CATALOGUE.slice(0, 4)).id
const text = (random: Random): string => 'é"\n'.repeat(random.between(1, 9))
const list = (random: Random): Data => ({ user: random.pick(NAMES.slice(0, 3)), name: random.pick(['a', 'manhã']) })
const noted = (random: Random): Data => (random.chance(0.5) ? { note: text(random) } : {})

export const RANDOM_WRITES: Record<string, (random: Random, state: State) => Data> = {
  login: (random) => ({ user: name(random) }),
  [STORE_HASH](random, { passwords }) {
    const user = random.pick(NAMES)
    return { user, hash: random.chance(0.3) ? null : random.text(), replaces: passwords.get(user) ?? null }
  },
  channel: (random) => ({ channel: name(random) }),
  publish: (random) => ({ user: name(random), channel: random.pick(NAMES.slice(0, 3)), message: text(random) }),
  message: (random) => ({ src: name(random), dst: name(random), message: text(random) }),
  'playlist.create': (random) => ({ ...list(random), ...noted(random) }),
  'playlist.delete': (random) => (random.chance(0.3) ? list(random) : { user: 'nobody', name: 'a' }),
  'playlist.add': (random) => ({ ...list(random), track: track(random), ...noted(random) }),
  'playlist.remove': (random) => ({ ...list(random), track: track(random) }),
  'profile.set': (random) => ({
    user: name(random),
    [random.pick(['about', 'city'])]: 'é'.repeat(random.between(1, 30)),
  }),
  play: (random) => ({ user: name(random), track: track(random) }),
}
