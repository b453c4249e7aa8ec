/**
 * The entry point of a bot's process. A bot is an automatic chat client, which logs in and keeps sending messages. This
 * file connects a client as the configuration says, chooses the bot's name, and runs the bot until the process stops.
 * If the login is refused, it tries another name.
 */

import { runRole } from '../platform/process/role.ts'
import { connect } from './client.ts'
import { runBot } from './course/bot.ts'
import { botName, numberAt } from './course/names.ts'
import { withCredentials } from './credentials.ts'
import { KEEPS_LARGE } from './payload-reader.ts'

/** When the process stops, calls in flight may take this long. */
const GRACE_MS = 1500
/** If somebody has set a password for a bot's name, the bot adds this to its number, and tries the resulting name. */
const NUMBER_STEP = 120

runRole('client', async ({ config, logger, clientKey, onStop, setHealth, setClock }) => {
  const options = {
    broker: config.brokerUrls,
    proxy: config.proxyOutUrls,
    ...withCredentials(clientKey),
    log: logger,
    [KEEPS_LARGE]: true,
  }
  const client = connect(options)
  setClock(() => client.clock)
  const abort = new AbortController()
  onStop(async () => {
    abort.abort()
    await client.close(GRACE_MS)
  })
  // Bots on one host have different health ports, unless each takes any free one.
  const firstNumber = config.botNumber || numberAt(config.name, config.healthPort || process.pid)
  for (let number = firstNumber; !abort.signal.aborted; number += NUMBER_STEP) {
    const name = botName(number)
    const onReady = (): void => setHealth(true, { name })
    logger.info({ name, brokers: config.brokerUrls, proxies: config.proxyOutUrls }, 'bot started')
    await runBot({ client, logger, name, rate: config.botRate, random: Math.random, signal: abort.signal, onReady })
  }
})
