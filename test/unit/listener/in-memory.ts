/** A listener's connection on a socket in memory. No cluster is behind it, so all its queues are in memory too. */
import { Duplex } from 'node:stream'
import type { TestContext } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import type { Admit } from '../../../src/amqp/listener/access/logins.ts'
import { Connection } from '../../../src/amqp/listener/connection.ts'
import { DiskWait } from '../../../src/amqp/listener/disk-wait.ts'
import type { Term } from '../../../src/amqp/listener/term.ts'
import { createUnknownLog } from '../../../src/amqp/listener/unknown-arguments.ts'
import { Vhosts } from '../../../src/amqp/listener/vhosts.ts'
import { FRAME, FrameReader, PROTOCOL_HEADER } from '../../../src/amqp/listener/wire/frames.ts'
import { methodFrame, readMethod } from '../../../src/amqp/listener/wire/methods.ts'
import { writeProperties } from '../../../src/amqp/listener/wire/properties.ts'
import { type Table, tableField } from '../../../src/amqp/listener/wire/tables.ts'
import { contentFrames } from '../../support/content-frames.ts'

type Options = { admit?: Admit; channelMax?: number; product?: string }

const admitAll: Admit = async (user) => ({ user, guard: null, client: null! })

/** It has sent the handshake, and has asked for channel 1. */
export async function connectInMemory(t: TestContext, { admit = admitAll, channelMax, product }: Options = {}) {
  const term = { ended: new AbortController().signal, disk: new DiskWait() } as Term
  const answers = { client: null!, idSecret: Buffer.of(0), handlerOf: () => async () => ({ text: '' }) }
  const unknown: string[] = []
  const logUnknown = createUnknownLog((text, fields) => unknown.push(`${text}: ${fields?.why}`))
  const vhosts = new Vhosts(term, { name: 'test', warn() {}, logUnknown, answers })
  const [frames, got] = [new FrameReader(), [] as string[]]
  const socket = new Duplex({
    read() {},
    write(chunk, _, done) {
      frames.add(chunk)
      for (let frame = frames.next(1 << 20); frame !== null; frame = frames.next(1 << 20)) {
        if (frame.type !== FRAME.method) continue
        const { name, fields } = readMethod(frame.payload)
        got.push('replyText' in fields ? `${fields.replyText}` : name)
      }
      done()
    },
  })
  const { ended } = new Connection(socket, vhosts, admit)
  t.after(async () => {
    socket.destroy()
    await ended
    vhosts.close()
  })
  /** @returns the names of the methods that have come since, or their reply texts, with commas between them */
  const write = async (...pieces: Buffer[]): Promise<string> => {
    socket.push(Buffer.concat(pieces))
    await turn()
    await turn()
    return got.splice(0).join()
  }
  const call = (name: string, fields: object = {}, channel = 1) => write(methodFrame(channel, name, fields))
  const publish = (exchange: string, routingKey: string, headers: Table = []) =>
    write(
      methodFrame(1, 'BasicPublish', { exchange, routingKey }),
      ...contentFrames(1, writeProperties({ headers: tableField(headers).bytes }), Buffer.of(0), 4096),
    )
  const subscribe = async (queue: string, fields: object = {}) => {
    await call('QueueDeclare', { queue, exclusive: true })
    return call('BasicConsume', { queue, ...fields })
  }
  await write(
    PROTOCOL_HEADER,
    methodFrame(0, 'ConnectionStartOk', { clientProperties: { product }, response: Buffer.from('\0guest\0guest') }),
    methodFrame(0, 'ConnectionTuneOk', { channelMax }),
    methodFrame(0, 'ConnectionOpen'),
    methodFrame(1, 'ChannelOpen'),
  )
  return { socket, vhost: vhosts.root, write, call, publish, subscribe, unknown }
}
