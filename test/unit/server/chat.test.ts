import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Notice } from '../../../src/core/types.ts'
import { createChat } from '../../../src/server/clients/chat-log.ts'

test('a few messages per second are logged, direct ones without their text, and the others are counted', () => {
  const logged: unknown[] = []
  const chat = createChat({ tell: (_, msg, fields) => void logged.push({ msg, ...fields }) })
  const tell = (name: string, body: object, time: number): void =>
    chat({ service: { name }, body, time, id: 'a', clock: 7 } as unknown as Notice)
  tell('message', { src: 'ana', dst: 'rui', message: 'secret' }, 1000)
  tell('vote', { choice: 'samba' }, 1000)
  for (let i = 0; i < 7; i++) tell('publish', { user: 'ana', channel: 'samba', message: `${i}` }, 1500)
  tell('publish', { user: 'ana', channel: 'samba', message: 'later' }, 2000)
  assert.deepEqual(logged[0], { msg: 'said', id: 'a', user: 'ana', to: 'rui', event_clock: 7 })
  assert.deepEqual(logged[5], { msg: 'said more', messages: 3 })
  assert.deepEqual(logged[6], { msg: 'said', id: 'a', user: 'ana', channel: 'samba', text: 'later', event_clock: 7 })
  assert.equal(logged.length, 7)
})

test('the last second of a burst is summed up without a further message', (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const logged: unknown[] = []
  const chat = createChat({ tell: (_, msg, fields) => void logged.push({ msg, ...fields }) })
  for (let i = 0; i < 9; i++) chat({ service: { name: 'publish' }, body: {}, id: 'a', time: 0 } as unknown as Notice)
  t.mock.timers.tick(1000)
  assert.deepEqual(logged.slice(5), [{ msg: 'said more', messages: 4 }])
})
