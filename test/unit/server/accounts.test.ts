/** Orders of events that test/e2e/security cannot bring about at will. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClientRequest } from '../../../src/core/types.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { createTokens } from '../../../src/platform/keys/tokens.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { NEWEST_LEVEL } from '../../../src/protocol/levels.ts'
import { STORE_HASH } from '../../../src/protocol/names.ts'
import { callerNameOf, NO_RIGHTS, refuseLacking } from '../../../src/protocol/rights.ts'
import { createAuthoriser } from '../../../src/server/accounts/authorise.ts'
import { createHashing } from '../../../src/server/accounts/hashing.ts'
import { createLogin } from '../../../src/server/accounts/login.ts'
import { checkSelfErasure } from '../../../src/server/accounts/self-erasure.ts'
import { type Answer, answer, type ReplyTo } from '../../../src/server/clients/replies.ts'
import { createOutcomes } from '../../../src/server/outcomes.ts'
import { createAccounts } from '../../../src/services/accounts/state.ts'
import { createApplication } from '../../../src/services/index.ts'

const clusterKey = new ClusterKey()
const password = 'hush-hush one'

test('account confirms a token only if it is valid when the answer is sent', () => {
  const state = { ...createApplication().create(), level: NEWEST_LEVEL }
  const outcomes = createOutcomes({ clusterKey } as never, null as never, state, {
    query: () => assert.fail(),
    isWithheld: () => assert.fail(),
  })
  const confirm = (token: string, stale = false): string => {
    const answers: (Answer | null)[] = [null]
    const batch = { requests: [{ service: 'account', data: { user: 'ana', token } }], answers }
    outcomes.reply({ type: 'reply', replyTo: { batch, index: 0 }, outcome: { data: { protected: true }, stale } }, 0)
    const answered = answers[0]!
    return 'refusal' in answered ? answered.refusal.code : 'confirmed'
  }
  const valid = createTokens(clusterKey).make('ana', 'hash', Date.now() + 3_600_000)
  assert.equal(confirm('forged'), 'unavailable')
  state.passwords.set('ana', 'hash')
  assert.equal(confirm('forged'), 'unauthorised')
  assert.equal(confirm(valid, true), 'unavailable')
  assert.equal(confirm(valid), 'confirmed')
})

test('the last allowed attempt is enough to change a password', async (t) => {
  t.mock.method(performance, 'now', () => 0)
  const state = createAccounts()
  const onRequests = ([{ service, data, replyTo }]: [ClientRequest]): void => {
    if (service === STORE_HASH) state.passwords.set('ana', data.hash as string)
    answer(replyTo as ReplyTo, { data: {} })
  }
  const logIn = createLogin(
    { state: () => state, trackReplication: () => () => true, onRequests } as never,
    { clusterKey, audit() {} },
    createHashing(),
    async () => false,
  )
  const asAna = (fields: Data) => logIn({ id: 'id', data: { user: 'ana', ...fields }, replyTo: { batch: {} } } as never)
  await asAna({ password })
  for (let i = 0; i < 9; i++) await assert.rejects(asAna({ password: 'hush-hush guess' }), /wrong password for/)
  for (const attempt of ['the change', 'its retry'])
    assert.ok((await asAna({ password, new_password: 'hush-hush two' })).token, attempt)
})

test('wrong guesses at a password do not limit the logins with the next one', async (t) => {
  t.mock.method(performance, 'now', () => 0)
  const hashing = createHashing()
  const old = await hashing.hash(password, false)
  for (let i = 0; i < 10; i++) assert.equal(await hashing.matches(old, 'hush-hush guess', false), false)
  await assert.rejects(hashing.matches(old, password, false), /too many wrong passwords/)
  assert.equal(await hashing.matches(await hashing.hash(password, true), password, false), true)
})

test('a full queue of hashes has room for the operator', async () => {
  const hashing = createHashing()
  assert.throws(() => {
    for (let i = 0; i < 100; i++) hashing.matches('no hash', password, false).catch(() => {})
  }, /too many passwords/)
  assert.match(await hashing.hash(password, true), /argon2id/)
})

/** @returns the token with which the engine gets the request, or why it was refused */
function eraseAna(hash: string | null, token: string, isLogKept = false): Promise<unknown> {
  const app = createApplication()
  const state = app.create()
  state.users.add('ana')
  if (hash !== null) {
    state.passwords.set('ana', hash)
    state.claims.set('ana', {} as never)
  }
  return new Promise((resolve) => {
    const onRequests = (requests: ClientRequest[]): void => {
      for (const { service, data, replyTo } of requests)
        service === 'users' ? answer(replyTo as ReplyTo, { data: {} }) : resolve(data.token)
    }
    const engine = { state: () => state, isCurrent: () => true, onRequests }
    const request = { service: 'account.erase', data: { user: 'ana', token } }
    const complete = () => resolve(JSON.stringify(batch.answers[0]))
    const batch = { requests: [request], answers: [null], missing: 1, complete }
    const context = { clusterKey, audit() {} }
    const checks = [checkSelfErasure(createTokens(clusterKey), engine as never, isLogKept)]
    const authorise = createAuthoriser(context as never, app as never, engine as never, checks, async () => false)
    authorise([{ ...request, replyTo: { batch, index: 0 } } as never])
  })
}

test('account.erase reaches the engine with a token only if that was checked, and never on RabbitMQ', async () => {
  const valid = createTokens(clusterKey).make('ana', 'hash', Date.now() + 3_600_000)
  assert.equal(await eraseAna('hash', valid), valid)
  assert.equal(await eraseAna(null, valid), null)
  assert.match(String(await eraseAna('later hash', valid)), /unauthorised/)
  assert.match(String(await eraseAna('hash', valid, true)), /bad_request.*RabbitMQ, which keeps everything/)
})

test('a user who has only the virtual host of RABBITMQ_DEFAULT_VHOST is told where native names belong', () => {
  const refusal = refuseLacking({ key: callerNameOf('app'), rights: NO_RIGHTS }, { manage: ['mail'] })
  assert.match(refusal!.description, /configure for "mail"; native names belong to the virtual host \/$/)
})
