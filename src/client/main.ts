/** The process of one automatic client (bot). */
import { runRole } from '../platform/process/role.ts'
import { connect } from './client.ts'
import { runBot } from './course/bot.ts'
import { botName, numberAt } from './course/names.ts'
import { KEEPS_LARGE } from './payload-reader.ts'

/** When the process stops, calls in flight may take this long. */
const GRACE_MS = 1500
/** If somebody has put a password on its name, a bot takes the name of a number that is so much higher. */
const SPARE_NUMBERS = 120

runRole('client', async ({ config, logger, clientKey, onStop, setHealth, setClock }) => {
  const options = {
    broker: config.brokerUrls,
    proxy: config.proxyOutUrls,
    key: config.access === 'keys' ? clientKey : undefined,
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
  const first = config.botNumber || numberAt(config.name, config.healthPort || process.pid)
  for (let number = first; !abort.signal.aborted; number += SPARE_NUMBERS) {
    const name = botName(number)
    const onReady = (): void => setHealth(true, { name })
    logger.info({ name, brokers: config.brokerUrls, proxies: config.proxyOutUrls }, 'bot started')
    await runBot({ client, logger, name, rate: config.botRate, random: Math.random, signal: abort.signal, onReady })
  }
})
