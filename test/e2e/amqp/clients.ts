/** Two clients of the AMQP gateway: one with pika that behaves like the old ones, and one that can send anything. */
import { spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import type { TestContext } from 'node:test'
import { connect, type Message, type Options } from 'amqplib'
import { isDoneWithin } from '../../../src/platform/base/done-within.ts'
import { waitFor } from '../../support/wait.ts'

const PYTHON = '/usr/bin/python3'
const HERE = join(import.meta.dirname, '..', '..', '..', '..', 'test', 'e2e', 'amqp')
/** Long enough for RabbitMQ to restart on a busy machine. */
export const LIMIT_MS = 120_000

/** The reason to skip a test that needs pika, or false. In CI it throws instead. */
export function pikaIsMissing(): string | false {
  if (spawnSync(PYTHON, ['-c', 'import pika']).status === 0) return false
  const reason = 'python3-pika is not installed'
  if (process.env.CI) throw new Error(reason)
  return reason
}

export function readOldAnswers() {
  const text = readFileSync(join(HERE, 'old-answers.txt'), 'utf8')
  return [...text.matchAll(/^→ (\S+)( json)? (.*)\n← (.*)$/gm)].map(([, queue, json, body, answer]) => ({
    queue: queue!,
    contentType: json === undefined ? null : 'application/json',
    body: body!,
    answer: answer!,
  }))
}

/** Starts pika_client.py. @returns a function that sends one request, and returns the body of the reply */
export function startPika(t: TestContext, url: string) {
  const child = spawn(PYTHON, [join(HERE, 'pika_client.py'), url], { stdio: ['pipe', 'pipe', 'inherit'] })
  t.after(() => child.kill('SIGKILL'))
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]()
  return async (queue: string, body: string, contentType: string | null = null): Promise<string> => {
    child.stdin.write(`${JSON.stringify([queue, body, contentType])}\n`)
    const line = lines.next()
    if (!(await isDoneWithin(line, LIMIT_MS))) throw new Error(`no reply from ${queue} to ${body}`)
    return (await line).value!
  }
}

export async function openSender(t: TestContext, url: string) {
  const connection = await connect(url, { noDelay: true })
  connection.on('error', () => {})
  t.after(() => connection.close().catch(() => {}))
  const channel = await connection.createConfirmChannel()
  const { queue: inbox } = await channel.assertQueue('', { exclusive: true })
  const received: Message[] = []
  await channel.consume(inbox, (message) => message !== null && received.push(message), { noAck: true })
  const send = (queue: string, body: string | Buffer, options: Options.Publish = {}): void =>
    void channel.sendToQueue(queue, Buffer.from(body), options)
  const ask = async (queue: string, body: string | Buffer, correlationId: string = randomUUID()): Promise<string> => {
    send(queue, body, { correlationId, replyTo: inbox })
    const take = (): Message | undefined => {
      const index = received.findIndex(({ properties }) => properties.correlationId === correlationId)
      return index === -1 ? undefined : received.splice(index, 1)[0]
    }
    return (await waitFor(take, `a reply from ${queue}`, LIMIT_MS)).content.toString()
  }
  /** The result of a JSON-RPC call. A busy server may say that its answer is stale; then it is asked again. */
  const call = (method: string, params: unknown) =>
    waitFor(async () => {
      const { result, error } = JSON.parse(await ask('compasso.rpc', rpc(method, params, 1)))
      if (error !== undefined) throw new Error(JSON.stringify(error))
      return result.stale ? null : result
    }, `a current answer to ${method}`)
  return { channel, inbox, received, send, ask, call }
}

export const rpc = (method: string, params: unknown, id?: number): string =>
  JSON.stringify({ jsonrpc: '2.0', method, params, id })

export const playOf = (user: string, id: number): string =>
  JSON.stringify({
    service: 'usuarios',
    action: 'registrar_reproducao',
    user_id: user,
    musica: { id, titulo: `Musica ${id}` },
  })

export const historyOf = (user: string): string =>
  JSON.stringify({ service: 'usuarios', action: 'get_historico', user_id: user })

/** The ids of the songs or playlists in a reply. */
export const idsIn = (reply: string): number[] => JSON.parse(reply).data.map(({ id }: { id: number }) => id)
