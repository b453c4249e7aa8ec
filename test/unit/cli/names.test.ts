import assert from 'node:assert/strict'
import { test } from 'node:test'
import { namesAfter } from '../../../src/cli/names.ts'
import { CallError, type Client } from '../../../src/client/client.ts'
import { exists } from '../../../src/client/subscriptions/spelling.ts'

/** Gives two names at a time. */
function clientWith(channels: readonly string[]): Client {
  const call = async (service: string, { after }: { after: string | null }) => {
    assert.equal(service, 'channels')
    const from = after === null ? 0 : channels.indexOf(after) + 1
    if (after !== null && from === 0) throw new CallError('unknown_channel', 'there is none', false)
    const users = channels.slice(from, from + 2)
    return { users: users.toSorted(), next: from + 2 < channels.length ? users.at(-1) : null }
  }
  return { call } as unknown as Client
}

test('names are read to the last page, and later only new ones are read', async () => {
  const channels = ['samba', 'choro', 'fado', 'axé', 'rock']
  const first = await namesAfter(clientWith(channels), 'channels')
  assert.deepEqual(first, { names: channels.toSorted(), last: 'axé' })
  const later = await namesAfter(clientWith([...channels, 'jazz', 'morna']), 'channels', first.last)
  assert.deepEqual(later, { names: ['jazz', 'morna', 'rock'], last: 'jazz' })
  assert.deepEqual(await namesAfter(clientWith([]), 'channels'), { names: [], last: null })
})

test('exists tells known channels from unknown ones, and passes on a timeout', async () => {
  const client = clientWith(['samba'])
  assert.deepEqual(
    [await exists(client, 'channels', 'samba'), await exists(client, 'channels', 'salsa')],
    [true, false],
  )
  const away = { call: () => Promise.reject(new CallError('timeout', 'no reply', true)) } as unknown as Client
  await assert.rejects(exists(away, 'channels', 'samba'), /no reply/)
})
