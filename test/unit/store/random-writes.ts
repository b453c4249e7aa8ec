/** Random requests for every built-in service that writes. */
import type { Random } from '../../../sim/random.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { STORE_HASH } from '../../../src/protocol/names.ts'
import { CATALOGUE } from '../../../src/services/course/music/tracks.ts'
import type { State } from '../../../src/services/index.ts'

/** Plain names, two spellings of one name, twins, and texts that JSON must escape. */
const NAMES = ['ana', 'rui', 'josé', 'jose\u0301', 'сосо', 'coco', 'a "b" \\', '__proto__', '🎻 viola']

/** A queue that comes and goes with its channel. */
const BRIEF = 'brief'

const name = (random: Random): string => (random.chance(0.8) ? random.pick(NAMES) : `n-${random.text()}`)
const track = (random: Random): string => random.pick(CATALOGUE.slice(0, 4)).id
const text = (random: Random): string => 'é"\n'.repeat(random.between(1, 9))
const list = (random: Random): Data => ({ user: random.pick(NAMES.slice(0, 3)), name: random.pick(['a', 'manhã']) })
const noted = (random: Random): Data => (random.chance(0.5) ? { note: text(random) } : {})
const queue = (random: Random): string => random.pick(['q', 'r', 's'])
const job = (random: Random): Data => ({
  channel: random.pick(NAMES.slice(0, 2)),
  payload: { text: text(random) },
  key: random.pick([null, 'k', 'l']),
  delay_ms: random.pick([null, null, 3000]),
})

/** One of the open jobs of a queue, if possible one that has had a lease. */
function openJob(random: Random, { queues }: State, name = queue(random)): { queue: string; n: number; lease: number } {
  const all = [...(queues.byName.get(name)?.jobs.values() ?? [])]
  const leased = all.filter(({ lease }) => lease > 0)
  const { n = 1, lease = 0 } = random.pick(leased.length > 0 ? leased : all) ?? {}
  return { queue: name, n, lease: lease || 1 }
}

const openUpload = (random: Random, { queues }: State): string | undefined =>
  random.pick([...queues.uploads.open.keys()])

function someJobs(random: Random, state: State): Data {
  const { queue, n } = openJob(random, state)
  return { queue, jobs: [random.chance(0.3) ? n : 1] }
}

export type Write = [service: string, make: (random: Random, state: State) => Data]

const running = (random: Random, state: State): Data => openJob(random, state, 'w')

/** Chance would hardly ever put these in an order in which they succeed. */
export const WORKFLOW_WRITES: Write[] = [
  ...Array<Write>(NEWEST_LEVEL).fill(['(rules)', (_, { level }) => ({ level: Math.min(NEWEST_LEVEL, level + 1) })]),
  ['queue.set', () => ({ queue: 'w', workflow: true })],
  ['queue.set', () => ({ queue: 'v' })],
  ['enqueue', () => ({ channel: 'w', payload: 1, dedupe: 'order' })],
  ['queue.take', () => ({ queue: 'w', max: 1, worker: 'ana', workflow: true, waits: true })],
  ['workflow:run', (random, state) => ({ ...running(random, state), name: 'a', result: text(random) })],
  ['workflow:run', (random, state) => ({ ...running(random, state), name: 'b', error: 'no', delay_ms: 60_000 })],
  ['workflow:skip', () => ({ queue: 'w', id: 'order' })],
  [
    'step:add',
    (random, state) => {
      const parent = running(random, state)
      return { ...parent, to: 'v', jobs: [{ dedupe: `${parent.n}/w/a`, payload: 1 }] }
    },
  ],
  ['wait:add', (random, state) => ({ ...running(random, state), waits: [{ kind: 'signal', name: 'go' }] })],
  ['queue:signal', (random) => ({ queue: 'w', id: 'order', name: 'go', value: text(random) })],
  ['queue:convert', () => ({ queue: 'v' })],
  ['workflow:again', (random, state) => ({ ...running(random, state), payload: text(random) })],
]

export const RANDOM_WRITES: Record<string, Write[1]> = {
  login: (random) => ({ user: name(random) }),
  [STORE_HASH](random, { passwords }) {
    const user = random.pick(NAMES)
    return { user, hash: random.chance(0.3) ? null : random.text(), replaces: passwords.get(user) ?? null }
  },
  channel: (random) => ({ channel: name(random) }),
  publish(random, { queues }) {
    const { channel, upload } = [...queues.uploads.open.values()].find(({ stored }) => stored > 0) ?? {}
    if (upload !== undefined && random.chance(0.5)) return { channel, large: { upload } }
    return { user: name(random), channel: random.pick(NAMES.slice(0, 3)), message: text(random) }
  },
  'upload:begin': (random) => ({
    upload: `${random.between(1, 9)}`.repeat(16),
    as: 'text',
    bytes: 4,
    channel: NAMES[0],
  }),
  'upload:piece': (random, state) => ({ upload: openUpload(random, state), index: 0, data: 'é"\n' }),
  'upload:end': (random, state) => ({ upload: random.chance(0.3) ? openUpload(random, state) : 'none' }),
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
  'session:end': (random) => ({ session: `${random.between(1, 20)}` }),
  'service:forget': (random) => ({ name: random.pick(['resize', 'm*']) }),
  serve: (random) => ({ name: random.pick(['resize', 'mail']), summary: random.text(), schema: { type: 'object' } }),
  'queue.set'(random, { level }) {
    if (random.chance(0.2)) return { queue: BRIEF, keep_ms: 3_600_000, deletable: true }
    const name = queue(random)
    return {
      queue: name,
      // Steps need a queue with a channel of its own name.
      channel: name === 's' ? name : random.pick(NAMES.slice(0, 2)),
      from: random.pick([0, 'last']),
      lease_ms: 5000,
      attempts: random.between(1, 3),
      serial: random.chance(0.2),
      ...(level === NEWEST_LEVEL && random.pick([{ per_key: 0 }, { per_key: 2 }, { dead_to: 's' }])),
    }
  },
  enqueue(random) {
    const { channel, ...one } = { ...job(random), dedupe: random.pick([null, `d-${random.between(1, 12)}`]) } as Data
    const urgent = {
      ...one,
      key: null,
      priority: 2,
      dedupe_until: one.dedupe && 'closed',
      meta: { a: 1, payload: random.text() },
    }
    return { channel, ...random.pick([one, one, urgent, { jobs: [one, urgent] }]) }
  },
  'queue.take': (random, { term }) => ({
    queue: queue(random),
    max: random.between(1, 3),
    worker: random.pick(NAMES),
    term: random.pick([null, term.n || null]),
  }),
  'listener.hold': (random, { term }) => random.pick([{ name: random.pick(['a', 'b']) }, { term: term.n || 1 }]),
  'routes.set': (random, { term }) => ({
    term: term.n || 1,
    channel: random.pick([null, NAMES[0]]),
    routes: [{ name: name(random), value: random.pick([null, { text: text(random) }]) }],
  }),
  'channel.delete': () => ({ channel: BRIEF }),
  'queue.finish'(random, state) {
    const { queue, n, lease } = openJob(random, state)
    const outcome = random.pick([{ done: [{ n, result: 1 }] }, { failed: [{ n, error: 'no' }] }, { released: [n] }])
    return { queue, lease, ...outcome, send: random.chance(0.5) ? [job(random)] : [] }
  },
  'queue.extend': (random, state) => openJob(random, state),
  'step:add'(random, state) {
    const busy = [...state.queues.byName.values()].find(({ name, leased }) => name !== 's' && leased > 0)
    const parent = openJob(random, state, busy?.name)
    const dedupe = `${parent.n}/${encodeURIComponent(parent.queue)}/${random.between(1, 5)}`
    return { ...parent, to: 's', jobs: [{ dedupe, payload: 1 }] }
  },
  'wait:add'(random, state) {
    const working = [...state.queues.byName.values()].find(({ leases }) => leases.size > 0)
    return { ...openJob(random, state, working?.name), waits: [{ kind: 'signal', name: name(random) }] }
  },
  'queue:signal'(random, state) {
    const { queue, n } = openJob(random, state)
    return { queue, n, name: name(random), value: text(random) }
  },
  '(damage jobs)': (random, state) => ({ queue: queue(random), jobs: [openJob(random, state).n] }),
  '(end leases)': () => ({ queue: 's' }),
  '(lose steps)': (random, { queues }) => ({ queue: queue(random), steps: [...queues.workflows.steps.keys()] }),
  '(report deaths)'(_, { queues }) {
    const { name, deaths } = [...queues.byName.values()].find((one) => one.deaths !== undefined) ?? {}
    return { queue: name, follows: deaths?.n, readAt: 2 ** 40, reports: [{ n: 1, error: 'no', lineage: 'm1' }] }
  },
  'queue.retry': someJobs,
  'queue.drop': someJobs,
  'schedule.set': (random) => ({
    schedule: queue(random),
    channel: random.pick(NAMES.slice(0, 2)),
    payload: random.text(),
    every_ms: 1000,
    key: random.pick([null, 'k']),
  }),
  'schedule.delete': (random) => ({ schedule: random.chance(0.2) ? queue(random) : 'none' }),
  '(read clock)': () => ({ channel: NAMES[0] }),
  '(rewind)': (random) => ({ schedule: queue(random), channel: NAMES[0], ranks: [1] }),
  '(fire)': (random) => ({ schedule: queue(random), channel: NAMES[0], ranks: [1] }),
  'queue.purge': (random) => ({ queue: random.chance(0.1) ? queue(random) : 'none' }),
  'queue.delete': (random) => ({ queue: random.chance(0.1) ? queue(random) : BRIEF }),
  '(keep)': (random) => ({ channel: random.pick(NAMES), ms: random.between(1, 9) * 3_600_000 }),
  '(erase)': (random, state) =>
    random.pick([
      { kind: 'message', message: openJob(random, state).n },
      { kind: 'key', channel: random.pick(NAMES.slice(0, 2)), key: 'k' },
      { kind: 'channel', channel: random.chance(0.1) ? name(random) : 'none' },
      { kind: 'user', user: random.chance(0.3) ? name(random) : 'nobody' },
    ]),
  'account.erase': (random) => ({ user: random.pick(NAMES.slice(4)), token: 'checked' }),
  '(rules)': (random, { level }) => ({ level: Math.min(NEWEST_LEVEL, level + Number(random.chance(0.4))) }),
  '(backup)': (random) => ({ digest: name(random), replaces: name(random), now: 1_700_000_000_000 }),
  '(time)': () => ({ time: 1_700_000_000_000 }),
  '(cut)': (_, { storage: { cuts, open } }) => {
    const terms = { after: 0, now: 1_700_000_000_000, ranks: [1], room: 1, piece: 1, eager: false }
    return { op: 'cut', cut: cuts + 1, known: open.at(-1)?.n ?? 0, ...terms }
  },
  '(load jobs)'(random, { queues }) {
    const name = queue(random)
    const { since = 0, loaded = 0 } = queues.byName.get(name) ?? {}
    return { queue: name, since, from: loaded, to: loaded + 5, messages: [[2, 100, 1_700_000_000_000, 7, 0]] }
  },
}
