/** Makes something to erase: a message, a key, a channel or a user. */
import type { Data } from '../../src/client/client.ts'
import type { Subject } from '../../src/protocol/storage.ts'
import { MIXED } from './ledger.ts'

/** Repeats a call until it is answered. */
export type Call = (service: string, data: Data) => Promise<Data>

/** Each writes lines that have the marker, and returns the subject that names all of them. */
export const SUBJECTS: readonly ((call: Call, marker: string) => Promise<Subject>)[] = [
  async (call, marker) => {
    const { n } = await call('enqueue', { channel: MIXED, payload: marker })
    return { kind: 'message', message: n as number }
  },
  async (call, user) => {
    await call('login', { user })
    await call('profile.set', { user, about: user })
    await call('message', { src: user, dst: user, message: user })
    await call('publish', { user, channel: MIXED, message: user })
    return { kind: 'user', user }
  },
  async (call, key) => {
    for (const number of [1, 2]) await call('enqueue', { channel: MIXED, key, payload: `${key} ${number}` })
    return { kind: 'key', channel: MIXED, key }
  },
  async (call, channel) => {
    await call('channel', { channel })
    await call('publish', { user: 'ana', channel, message: channel })
    return { kind: 'channel', channel }
  },
]
