/** The rule for names that look alike, in every service that takes a name. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toPublished } from '../../../src/client/subscriptions/pages.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { checkRequest } from '../../../src/protocol/service.ts'
import { ACTORS, createApplication, type State } from '../../../src/services/index.ts'
import type { Kit } from '../../../src/services/kit.ts'
import { OCCASION, PLACED } from '../../support/occasion.ts'

const app = createApplication()
const nfd = (text: string): string => text.normalize('NFD')
const ana = { user: 'ana' }
const track = 'lua-de-papel'
const TWINS = [nfd('baião'), 'choro ', ' choro', 'choro\u200b', 'cho\xadro', 'choro\xa0', 'cho\u200dro']

const apply = (state: State, log: string, body: Data): string | null =>
  app.folds.get(log)?.apply?.({ ...PLACED, time: 1, clock: 1, body }, state) ?? null

/** @returns the code of a refusal, or else the event's body, the query, or the reply's data */
function ask(state: State, name: string, data: Data, preparedOn = state): Data | string {
  const service = app.services.get(name)!
  const checked = checkRequest(service.schema, data)
  if ('refusal' in checked) return checked.refusal.code
  const { request } = checked
  if ('log' in service) {
    const prepared = service.prepare(request, preparedOn, OCCASION)
    if ('refusal' in prepared) return prepared.refusal.code
    assert.ok('body' in prepared)
    return apply(state, service.log, prepared.body) ?? prepared.body
  }
  const said = service.ack === 'read' ? service.read(request, state, 0) : service.answer(request, app.host)
  return 'refusal' in said ? said.refusal.code : 'data' in said ? said.data : said.query
}
const field = (answer: Data | string, name: string): unknown => (typeof answer === 'string' ? answer : answer[name])

/** A state from stored events, which create each name as a channel and as a playlist. */
function stateWith(...names: string[]): State {
  const state = app.create()
  for (const name of names) {
    assert.equal(apply(state, 'channels', { channel: name }), null)
    assert.equal(apply(state, 'playlists', { operation: 'create', ...ana, name }), null)
  }
  return state
}

const create = (state: State, name: string, preparedOn = state): unknown[] => [
  field(ask(state, 'channel', { channel: name }, preparedOn), 'channel'),
  field(ask(state, 'playlist.create', { ...ana, name }, preparedOn), 'name'),
]
const TAKEN = ['already_exists', 'already_exists']

function assertFinds(state: State, name: string, found: string): void {
  assert.equal(field(ask(state, 'publish', { ...ana, channel: name, message: '' }), 'channel'), found)
  assert.deepEqual(field(ask(state, 'history', { channel: name }), 'anyOf'), [{ channel: found }])
  assert.equal(field(ask(state, 'playlist.get', { ...ana, name }), 'name'), found)
  for (const verb of ['add', 'remove'])
    assert.equal(field(ask(state, `playlist.${verb}`, { ...ana, name, track }), 'name'), found)
}

test('a look-alike of a channel or a playlist is refused, whichever came first', () => {
  for (const name of [...TWINS, '\u0441horo', 'ｃｈｏｒｏ']) {
    assert.deepEqual(create(stateWith('baião', 'choro'), name), TAKEN, name)
    assert.deepEqual(create(stateWith(name), name.startsWith('bai') ? 'baião' : 'choro'), TAKEN, name)
  }
})

test('a look-alike is refused when it is ordered, if its server did not know the other name yet', () => {
  for (const [first, second] of [
    ['baião', nfd('baião')],
    ['choro', 'choro '],
    ['choro ', 'choro'],
  ] as const) {
    const state = app.create()
    assert.deepEqual(create(state, first), [first, first])
    assert.deepEqual(create(state, second, app.create()), TAKEN)
  }
})

test('names that differ are created as they were sent', () => {
  const state = stateWith('baião', 'bot-1', 'lição 1')
  for (const name of ['baiao', 'Baião', 'bot-l', 'lição I', 'alone ', nfd('forró'), 'Рита', '李明'])
    assert.deepEqual(create(state, name), [name, name])
})

test('another spelling finds a channel or a playlist', () => {
  const state = stateWith('baião', 'choro', nfd('한국'), 'fado ')
  for (const name of TWINS) assertFinds(state, name, name.startsWith('bai') ? 'baião' : 'choro')
  assertFinds(state, '한국', nfd('한국'))
  assertFinds(state, 'fado', 'fado ')
  assert.equal(ask(state, 'history', { channel: '\u0441horo' }), 'unknown_channel')
})

test('stored look-alikes stay separate, and the closest one is found', () => {
  const names = ['baião', 'choro', ...TWINS, 'forró ', 'forró']
  const state = stateWith(...names)
  create(state, 'manhã')
  for (const name of names) assertFinds(state, name, name)
  assertFinds(state, nfd('forró'), 'forró')
})

test('another spelling finds a user, and a look-alike cannot log in', () => {
  const state = app.create()
  for (const user of ['joão', 'inês', 'rui ']) apply(state, 'logins', { user })
  const user = nfd('joão')
  for (const twin of [user, 'rui']) assert.equal(ask(state, 'login', { user: twin }), 'already_exists')
  assert.equal(ACTORS.findUser(user, state), 'joão')
  assert.equal(ACTORS.findUser('joão ', state), 'joão ')
  assert.equal(field(ask(state, 'message', { src: 'inês', dst: user, message: '' }), 'dst'), 'joão')
  assert.deepEqual(field(ask(state, 'history', { user, with: nfd('inês') }), 'anyOf'), [
    { src: 'joão', dst: 'inês' },
    { src: 'inês', dst: 'joão' },
  ])
  assert.equal(ask(state, 'history', { user: 'joão ' }), 'unknown_user')
  assert.equal(toPublished({ user }, { n: 1, src: 'inês', dst: 'joão' })?.to, 'joão')
  assert.equal(toPublished({ user }, { n: 1, src: user, dst: 'joão' }), null)
})

test('another spelling finds a genre, an external track, and the music of a name that never logged in', () => {
  const state = app.create()
  const [owner, user] = [{ user: 'joão' }, nfd('joão')]
  ask(state, 'profile.set', { ...owner, genre: nfd('forró') })
  ask(state, 'playlist.create', { ...owner, name: 'a' })
  ask(state, 'playlist.add', { ...owner, name: 'a', track: 'external:canção' })
  assert.equal(ask(state, 'playlist.add', { ...owner, name: 'a', track: nfd('external:canção') }), 'already_exists')
  assert.equal(ACTORS.findUser(user, state), 'joão')
  assert.equal(field(ask(state, 'profile.get', { user }), 'genre'), 'forró')
  assert.equal(field(ask(state, 'playlist.get', { user, name: 'a' }), 'user'), 'joão')
  assert.deepEqual(ask(state, 'playlist.list', { user }), ask(state, 'playlist.list', owner))
  assert.deepEqual(field(ask(state, 'plays', { user }), 'anyOf'), [owner])
  assert.deepEqual(ask(state, 'catalog', { genre: nfd('baião') }), ask(state, 'catalog', { genre: 'baião' }))
  assert.equal(ask(state, 'catalog', { genre: 'polka' }), 'bad_request')
})

test('a search ignores invisible characters', () => {
  const state = app.create()
  assert.equal(field(ask(state, 'search', { name: nfd('Con\xadcei\u200bção') }), 'name'), 'Ana Conceição')
})

test('a name that wrote without a login keeps working', () => {
  const state = app.create()
  apply(state, 'logins', ana)
  const refusal = (user: string, log: string): string | undefined => ACTORS.checkActor(user, log, state)?.code
  apply(state, 'playlists', { operation: 'create', user: 'zé\u200b', name: 'a' })
  apply(state, 'profiles', { user: 'eva ' })
  apply(state, 'plays', { user: 'riтa', track })
  for (const user of ['zé\u200b', 'eva ', 'riтa']) {
    for (const log of ['playlists', 'profiles', 'plays', 'publications', 'logins'])
      assert.equal(refusal(user, log), undefined, `${user} in ${log}`)
    assert.deepEqual(ask(state, 'login', { user }), { user })
  }
  // A twin of a user keeps its own data, but cannot speak or log in.
  apply(state, 'playlists', { operation: 'create', user: 'ana\u200b', name: 'a' })
  assert.equal(refusal('ana\u200b', 'playlists'), undefined)
  for (const log of ['publications', 'messages', 'logins']) assert.equal(refusal('ana\u200b', log), 'bad_request')
  // The state does not know who has published.
  for (const log of ['publications', 'messages']) assert.equal(refusal('leo\u200b', log), undefined)
  for (const log of ['playlists', 'logins']) assert.equal(refusal('leo\u200b', log), 'bad_request')
  for (const blank of [' ', '\u200b', '\u3164']) assert.equal(refusal(blank, 'publications'), 'bad_request')
})

test('a user does not get the music of a look-alike that never logged in', () => {
  const state = app.create()
  const [user, twin] = ['joão', nfd('joão')]
  ask(state, 'playlist.create', { user: twin, name: 'a' })
  ask(state, 'login', { user })
  ask(state, 'profile.set', { user: twin, about: 'written without a token' })
  assert.equal(ask(state, 'profile.get', { user }), 'not_found')
  assert.deepEqual(field(ask(state, 'playlist.list', { user }), 'playlists'), [])
  assert.equal(field(ask(state, 'playlist.get', { user: twin, name: 'a' }), 'name'), 'a')
})

test('a plug-in keeps its own get_history', () => {
  const plugin = ({ z, statelessService }: Kit) => ({
    services: [
      statelessService({ name: 'get_history', summary: 'Mine.', schema: z.object({}), answer: () => ({ data: {} }) }),
    ],
  })
  const { services } = createApplication(undefined, [{ file: 'mine.mjs', sha256: '', exports: { plugin } }])
  assert.equal(services.get('get_history')?.summary, 'Mine.')
})
