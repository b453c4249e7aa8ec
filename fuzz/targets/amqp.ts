/** What the AMQP listener reads: the properties of a message, and all that a client sends on a connection. */
import assert from 'node:assert/strict'
import { Duplex } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { Connection } from '../../src/amqp/listener/connection.ts'
import { throughBrokers } from '../../src/amqp/listener/link/link.ts'
import { deadLetterOf } from '../../src/amqp/listener/queues/death-headers.ts'
import { jobOf, messageOf } from '../../src/amqp/listener/queues/jobs.ts'
import { Term } from '../../src/amqp/listener/term.ts'
import { Vhosts } from '../../src/amqp/listener/vhosts.ts'
import { PROTOCOL_HEADER } from '../../src/amqp/listener/wire/frames.ts'
import { propertiesOf } from '../../src/amqp/listener/wire/from-json.ts'
import { methodFrame } from '../../src/amqp/listener/wire/methods.ts'
import { readProperties, writeProperties } from '../../src/amqp/listener/wire/properties.ts'
import { Refusal } from '../../src/amqp/listener/wire/refusal.ts'
import type { ThrottledWarn } from '../../src/platform/logger/throttled-warnings.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { decode, encode } from '../../src/protocol/msgpack/codec.ts'
import { contentFrames } from '../../test/support/content-frames.ts'
import { BYTES } from '../formats.ts'
import { type Targets, unless } from '../target.ts'

const body = Buffer.from('hello')
const headers = { CC: ['q'], n: 5, big: 2 ** 40, half: 0.5, 'x-death': [{ queue: 'q', reason: 'expired', count: 1 }] }
const PROPERTIES = [{ headers, priority: 1 }, { reply_to: 'q', expiration: '10', timestamp: 1 }, {}].map((plain) =>
  writeProperties(propertiesOf(plain)),
)

const HANDSHAKE = Buffer.concat([
  PROTOCOL_HEADER,
  methodFrame(0, 'ConnectionStartOk', { clientProperties: {}, response: Buffer.from('\0guest\0guest') }),
  methodFrame(0, 'ConnectionTuneOk', { frameMax: 4096 }),
  methodFrame(0, 'ConnectionOpen'),
  methodFrame(1, 'ChannelOpen'),
])
const on = (name: string, fields: object = {}): Buffer => methodFrame(1, name, fields)
const declare = on('QueueDeclare', {
  queue: 'q',
  exclusive: true,
  arguments: { 'x-max-length': 1, 'x-dead-letter-exchange': '' },
})
const publish = (exchange: string): Buffer[] => [
  on('BasicPublish', { exchange, routingKey: 'q', mandatory: true }),
  ...contentFrames(1, PROPERTIES[0]!, body, 4096),
]
const SESSIONS = [
  [declare, on('ConfirmSelect'), ...publish(''), on('BasicGet'), on('BasicReject', { deliveryTag: 1, requeue: false })],
  [declare, on('BasicConsume'), on('TxSelect'), ...publish(''), on('TxCommit'), on('BasicAck', { multiple: true })],
  [
    on('ExchangeDeclare', { exchange: 'x', type: 'headers', autoDelete: true }),
    declare,
    on('QueueBind', { exchange: 'x', arguments: { n: 5 } }),
    ...publish('x'),
    on('QueueDelete'),
  ],
]

export const AMQP: Targets = {
  'amqp properties': () => ({
    format: BYTES,
    samples: PROPERTIES,
    read(raw) {
      const properties = unless(Refusal, () => readProperties(raw))
      if (properties === undefined) return false
      const message = { exchange: '', routingKey: 'q', properties, raw, body }
      const job = jobOf(message)
      if (typeof job !== 'string') assert.deepEqual(messageOf(decode(encode(job)) as Data, 'q').raw, raw)
      readProperties(deadLetterOf(message, 'q', { 'x-dead-letter-exchange': '' }, 'expired').message.raw)
      return true
    },
  }),
  'amqp connection': () => ({
    format: BYTES,
    samples: SESSIONS.map((frames) => Buffer.concat([HANDSHAKE, ...frames])),
    async read(input) {
      // This cluster takes no replicated queue.
      const term = new Term(
        throughBrokers(async (service, _, options) => {
          options?.signal?.throwIfAborted()
          if (service === 'listener') return { term: 1, timestamp: 0 }
          throw new Refusal('PRECONDITION_FAILED', 'no cluster')
        }),
        1,
      )
      await term.readStanding()
      const warnings: string[] = []
      const warn: ThrottledWarn = (kind, fields) => warnings.push(`${kind} ${fields?.why}`)
      const answers = { client: null!, idSecret: body, handlerOf: () => async () => ({ text: 'reply' }) }
      const vhosts = new Vhosts(term, { name: 'fuzz', warn, answers })
      const socket = new Duplex({ read() {}, write: (_, __, done) => done() })
      const { ended } = new Connection(socket, vhosts, async (user) => ({ user, guard: null, client: null! }))
      for (const part of [input.subarray(0, input.length >> 1), input.subarray(input.length >> 1)]) socket.push(part)
      await turn()
      await turn()
      socket.destroy()
      await ended
      vhosts.close()
      await term.release()
      assert.doesNotMatch(warnings.join('\n'), /INTERNAL_ERROR|has failed/)
      assert.ok(
        [...vhosts.root.queues.values()].every(({ owner }) => owner === null),
        'an exclusive queue is left',
      )
      return warnings.length === 0
    },
  }),
}
