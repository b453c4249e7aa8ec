/** Connections to a listener that end with their test: one with amqplib, and one that sends any frames. */
import { once } from 'node:events'
import { connect as connectTo } from 'node:net'
import type { TestContext } from 'node:test'
import { connect, type Message } from 'amqplib'
import { FrameReader, PROTOCOL_HEADER } from '../../../src/amqp/listener/wire/frames.ts'
import { methodFrame, readMethod } from '../../../src/amqp/listener/wire/methods.ts'
import { waitFor } from '../../support/wait.ts'

export async function open(t: TestContext, url: string, options: object = {}) {
  const connection = await connect(url, { noDelay: true, ...options })
  connection.on('error', () => {})
  const closed = new Promise<string>((resolve) => connection.on('close', (error) => resolve(String(error))))
  t.after(() => Promise.race([connection.close().catch(() => {}), closed]))
  const newChannel = async () => (await connection.createConfirmChannel()).on('error', () => {})
  const channel = await newChannel()
  const send = (queue: string, ...texts: unknown[]) => {
    for (const text of texts) channel.sendToQueue(queue, Buffer.from(`${text}`))
    return channel.waitForConfirms()
  }
  /** @returns a function that waits until so many messages have come in all */
  const collect = async (queue: string, noAck = true) => {
    const messages: Message[] = []
    await channel.consume(queue, (message) => message && messages.push(message), { noAck })
    return (count: number) => waitFor(() => messages.length >= count && messages, `${count} messages of ${queue}`)
  }
  return { connection, closed, channel, newChannel, send, collect }
}

export const textsOf = (messages: Message[]) => messages.map(({ content }) => content.toString())

/** It has logged in as `guest`, and has opened channel 1. */
export async function openRaw(t: TestContext, port: number) {
  const socket = connectTo(port, '127.0.0.1').on('error', () => {})
  t.after(() => socket.destroy())
  const [frames, got] = [new FrameReader(), [] as { name: string; fields: Record<string, unknown> }[]]
  socket.on('data', (chunk: Buffer) => {
    frames.add(chunk)
    for (let frame = frames.next(1 << 20); frame !== null; frame = frames.next(1 << 20))
      if (frame.type === 1) got.push(readMethod(frame.payload))
  })
  const write = (...pieces: Buffer[]) => socket.write(Buffer.concat(pieces))
  const gets = async (name: string) => (await waitFor(() => got.find((one) => one.name === name), name, 60_000)).fields
  await once(socket, 'connect')
  const login = { clientProperties: {}, mechanism: 'PLAIN', response: Buffer.from('\0guest\0guest'), locale: 'en_US' }
  write(
    PROTOCOL_HEADER,
    methodFrame(0, 'ConnectionStartOk', login),
    methodFrame(0, 'ConnectionTuneOk'),
    methodFrame(0, 'ConnectionOpen', { virtualHost: '/' }),
    methodFrame(1, 'ChannelOpen'),
  )
  await gets('ChannelOpenOk')
  return { socket, got, write, gets }
}
