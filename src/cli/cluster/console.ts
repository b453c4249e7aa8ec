/**
 * A command with a login does not use the cluster's key. It asks the console on a broker's host to do that, which
 * checks the login's rights each time (console/operate/command.ts).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Config } from '../../platform/config/config.ts'
import { AskError, type Relay } from '../../platform/net/ask.ts'
import { basicOf } from '../../platform/net/basic.ts'
import { askJson } from '../../platform/net/http.ts'
import { majorityOf } from '../../protocol/belonging.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import { askBrokers } from './chosen.ts'
import { requireProcess } from './down.ts'
import { clientCredentials } from './keys.ts'
import { gatewayUrl } from './probe.ts'

/** A node loads its console at the first connection, and a console waits for servers that are in trouble. */
const LIMIT_MS = 20_000
const TOO_FAST_MS = 250
const TOO_FAST_TRIES = 40
const SET_PORT = "set HTTP_PORT to the console's port"
const ADVICE: Readonly<Record<number, string>> = {
  401: 'check COMPASSO_USER and COMPASSO_PASSWORD, or run this without them on a host of the cluster',
  421: `check BROKER_URL, and ${SET_PORT}`,
}

type Found = { url: string; cluster: string }

/** The prompt and `--watch` go on for long, so a console is forgotten when it fails. */
const found = new Map<string, Promise<Found>>()

async function find(config: Config): Promise<Found> {
  clientCredentials(config)
  await requireProcess('broker', config)
  const urls = config.brokerUrls.map((url) => gatewayUrl({ ...config, brokerUrls: [url] }))
  // Many programs use this port, and they must not get the password.
  const ifConsole = async (url: string): Promise<string> => {
    const { body } = await askJson(`${url}/command`, LIMIT_MS, undefined, {})
    if (isMap(body) && body.reason === 'wrong_password') return url
    throw new Error('not a console')
  }
  const [url, names] = await Promise.all([Promise.any(urls.map(ifConsole)).catch(() => null), askBrokers(config, true)])
  if (url === null) throw new AskError('timeout', `no console answers at ${urls.join(', ')} — ${SET_PORT}`)
  const named = names.filter((name) => name !== '')
  return { url, cluster: majorityOf(named, named.length) ?? '' }
}

/** @param call for `POST /command`; without it, the path is read  @throws {AskError} */
export async function askConsole<Answer>(config: Config, path: string, call?: Data, limitMs = 0): Promise<Answer> {
  const place = `${config.brokerUrls} ${config.httpPort}`
  if (!found.has(place)) found.set(place, find(config))
  try {
    const { url, cluster } = await found.get(place)!
    for (let tries = 1; ; tries++, await sleep(TOO_FAST_MS)) {
      const sent = call && { ...call, cluster }
      const { status, body } = await askJson(url + path, LIMIT_MS + limitMs, basicOf(config.login!), sent).catch(() => {
        throw new AskError('timeout', `no answer from the console at ${url}`)
      })
      if (status === 200) return body as Answer
      if (status === 429 && tries < TOO_FAST_TRIES) continue
      const why = [isMap(body) ? body.error : `the console has answered ${status}`, ADVICE[status] ?? []].flat()
      throw new AskError(status in ADVICE || status === 403 ? 'unauthorised' : 'timeout', why.join(' — '))
    }
  } catch (error) {
    found.delete(place)
    throw error
  }
}

export const callConsole = <Answer>(config: Config, call: string, fields: Data = {}): Promise<Answer> =>
  askConsole(config, '/command', { call, ...fields })

export const relayOf =
  (config: Config): Relay =>
  async ({ url, port }, body, limitMs) => {
    const call = { call: 'ask', url, port, request: Buffer.from(body).toString('base64'), limitMs }
    const { reply } = await askConsole<{ reply: string | null }>(config, '/command', call, limitMs)
    return reply === null ? null : Buffer.from(reply, 'base64')
  }
