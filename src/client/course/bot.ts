/**
 * A *bot*: the automatic chat client that the university course behind this project requires. It uses the client
 * library like any other program, and gives a new cluster some traffic. It logs in, creates one of the bots' five
 * channels if any is missing, and subscribes to up to three. Then it works in rounds: it picks a channel and sends ten
 * messages to it, and sometimes writes to another bot or plays a track. It logs the messages that it receives, and
 * retries failed requests.
 */
import { createFew } from '../../platform/base/few.ts'
import { pause } from '../../platform/base/waiting.ts'
import type { Logger } from '../../platform/logger/logger.ts'
import type { LogFields } from '../../protocol/log-messages.ts'
import { readTimestamp } from '../../protocol/time.ts'
import { CallError, type Client, type Data } from '../client.ts'
import { createListener } from './music.ts'
import { BOT_CHANNELS, isBotName, pick, type Random, randomText, sample } from './names.ts'

export type BotOptions = {
  client: Client
  logger: Logger
  name: string
  /** Messages per second. */
  rate: number
  random: Random
  /** Ends the bot. */
  signal: AbortSignal
  /** Called once, after the login. */
  onReady(): void
}

const SUBSCRIPTIONS = 3
const MESSAGES_PER_ROUND = 10
/** On average, one round in DIRECT_ROUNDS sends a direct message, and one in MUSIC_ROUNDS plays a track. */
const DIRECT_ROUNDS = 2
const MUSIC_ROUNDS = 2
const RETRY_MS = 1000

/** Runs until the signal is aborted, unless the login is refused. Other errors of the cluster do not end it. */
export async function runBot(options: BotOptions): Promise<void> {
  const { logger, name, signal } = options
  if ((await callUntilAnswered(options, 'login', { user: name })) === null) return pause(RETRY_MS, signal)
  logger.tell('info', 'logged in', { user: name })
  options.onReady()
  const logReceived = createReceiveLog(logger)
  const logQuota = createFew((messages) => logger.tell('info', 'sent further messages in that second', { messages }))
  void listen(options, name, logReceived)
  const subscribed = new Set<string>()
  const ask = (service: string, data: Data): Promise<Data | null> => callUntilAnswered(options, service, data)
  const listenToMusic = createListener(name, ask, options.random, logger)
  while (!signal.aborted) {
    const channels = await someChannels(options)
    for (const channel of sample(channels, SUBSCRIPTIONS - subscribed.size, options.random)) {
      if (subscribed.has(channel)) continue
      subscribed.add(channel)
      void listen(options, channel, logReceived)
    }
    if (channels.length === 0) await pause(RETRY_MS, signal)
    else await chat(options, pick(channels, options.random), logQuota)
    if (options.random() < 1 / DIRECT_ROUNDS) await writeToSomebody(options)
    if (options.random() < 1 / MUSIC_ROUNDS) await listenToMusic()
  }
}

/** Sends ten messages to a channel, `rate` per second. */
async function chat(options: BotOptions, channel: string, logQuota: (time: number) => boolean): Promise<void> {
  const { logger, name, rate, random, signal } = options
  let sent = 0
  for (; sent < MESSAGES_PER_ROUND && !signal.aborted; sent++) {
    const message = randomText(random)
    const reply = await callUntilAnswered(options, 'publish', { user: name, channel, message })
    if (reply === null) {
      await pause(RETRY_MS, signal)
      return
    }
    logger.debug({ channel, message }, 'published')
    if (logQuota(Date.now())) logger.tell('info', 'sent a message', { user: name, channel, text: message })
    await pause(1000 / rate, signal)
  }
  logger.info({ channel, messages: sent }, 'published')
}

/** Lists the bots' channels, and creates one first if any is missing. */
async function someChannels(options: BotOptions): Promise<string[]> {
  const existing = namesIn(await callUntilAnswered(options, 'channels', {}), 'channels')
  const channels = BOT_CHANNELS.filter((name) => existing.includes(name))
  const channel = BOT_CHANNELS.find((name) => !channels.includes(name))
  if (channel === undefined) return channels
  const reply = await callUntilAnswered(options, 'channel', { channel, user: options.name })
  if (reply === null) return channels
  if (reply.existed === true) return [...channels, channel]
  options.logger.tell('info', 'created a channel', { channel })
  return [...channels, channel]
}

async function writeToSomebody(options: BotOptions): Promise<void> {
  const { logger, name, random } = options
  const others = namesIn(await callUntilAnswered(options, 'users', {}), 'users').filter(
    (user) => user !== name && isBotName(user),
  )
  if (others.length === 0) return
  const dst = pick(others, random)
  const reply = await callUntilAnswered(options, 'message', { src: name, dst, message: randomText(random) })
  if (reply !== null) logger.tell('info', 'sent a direct message', { to: dst })
}

/**
 * Repeats a request until it is answered.
 * @returns the reply, or `{ existed: true }` if another bot or an earlier run has created the same thing; null if the
 *   request was refused for good, or the bot is stopping
 */
async function callUntilAnswered(options: BotOptions, service: string, data: Data): Promise<Data | null> {
  const { client, logger, signal } = options
  while (!signal.aborted) {
    try {
      return await client.call(service, data)
    } catch (error) {
      if (!(error instanceof CallError)) throw error
      if (signal.aborted) break
      if (error.code === 'already_exists' && service !== 'login') return { existed: true }
      const { code, description } = error
      if (!error.retriable) {
        logger.warn({ service, code, description }, 'refused')
        break
      }
      logger.tell('warn', 'no answer yet, trying again', { service, code, description })
      await pause(RETRY_MS, signal)
    }
  }
  return null
}

async function listen(options: BotOptions, topic: string, logReceived: (publication: Data) => void): Promise<void> {
  // The course demands that bots receive their messages from the proxy.
  const subscription = options.client.subscribe(topic, { live: true, signal: options.signal })
  options.logger.tell('info', 'subscribed', { topic })
  for await (const publication of subscription) logReceived(publication)
}

/**
 * Logs received messages with the times at which they were sent and received. Only a few per second get level `info`.
 */
function createReceiveLog(logger: Logger): (publication: Data) => void {
  const logQuota = createFew((messages) =>
    logger.tell('info', 'received further messages in that second', { messages }),
  )
  return (publication) => {
    const now = Date.now()
    const sentAt = readTimestamp(publication.timestamp)
    const sent = sentAt === null ? null : new Date(sentAt).toISOString()
    const received = new Date(now).toISOString()
    const direct = publication.type === 'message'
    const user = direct ? (publication.src ?? publication.from) : publication.user
    const channel = direct ? undefined : publication.channel
    const fields: LogFields['received'] = { user, channel, text: publication.message, sent, received }
    if (!logQuota(now)) logger.debug(fields, 'received')
    else logger.tell('info', direct ? 'received a direct message' : 'received', fields)
  }
}

function namesIn(reply: Data | null, field: string): string[] {
  const names = reply?.[field]
  return Array.isArray(names) ? names.filter((name): name is string => typeof name === 'string') : []
}
