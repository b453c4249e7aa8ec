/** The process of one automatic client (bot). */
import { runRole } from '../platform/process/role.ts'
import { runBot } from './bot/bot.ts'
import { randomName } from './bot/names.ts'
import { connect } from './client.ts'

/** When the process stops, calls in flight may take this long. */
const GRACE_MS = 1500

runRole('client', async ({ config, logger, clientKey, onStop, setHealth, setClock }) => {
  const client = connect({ broker: config.brokerUrls, proxy: config.proxyOutUrls, key: clientKey, log: logger })
  setClock(() => client.clock)
  const abort = new AbortController()
  onStop(async () => {
    abort.abort()
    await client.close(GRACE_MS)
  })
  const name = randomName(Math.random)
  const onReady = (): void => setHealth(true, { name })
  logger.info({ name, brokers: config.brokerUrls, proxies: config.proxyOutUrls }, 'bot started')
  await runBot({ client, logger, name, rate: config.botRate, random: Math.random, signal: abort.signal, onReady })
})
