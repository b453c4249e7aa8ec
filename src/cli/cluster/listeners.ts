/** Finds the AMQP listeners. The cluster says which one has the term, and each one tells its standing in its health. */
import { connect } from 'node:net'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { ask } from '../../platform/net/ask.ts'
import { getJson } from '../../platform/net/http.ts'
import { type Data, isMap } from '../../protocol/envelope.ts'
import type { ListenerHealth, UserRisks } from '../../protocol/listener-health.ts'
import { clientCredentials } from './keys.ts'
import { usesLogin } from './login.ts'
import { probe } from './probe.ts'
import { findHealthUrls } from './servers.ts'

const LIMIT_MS = 1500

/** An `unreachable` listener has the term, but does not answer. Only an active or unreachable one has a `term`. */
export type FoundListener = Pick<
  ListenerHealth,
  'address' | 'term' | 'why' | 'certificate' | 'definitions' | keyof UserRisks
> & {
  name: string
  state: 'active' | 'standby' | 'waiting' | 'unreachable'
}

/** @returns the one with the term first. A listener that is gone is listed only as long as it has the term */
export async function findListeners(config: Config): Promise<FoundListener[]> {
  const [holder, answered] = await Promise.all([askForHolder(config), askHealthPorts(config)])
  const found = answered.toSorted((a, b) => (b.term ?? 0) - (a.term ?? 0) || a.name.localeCompare(b.name, 'en'))
  if (holder === null || found.some(({ address, term = 0 }) => address === holder.address || term > holder.term))
    return found
  return [{ ...holder, state: (await accepts(holder.address)) ? 'active' : 'unreachable' }, ...found]
}

/** Null if no listener has a term, or the cluster does not say. */
async function askForHolder(config: Config): Promise<{ name: string; address: string; term: number } | null> {
  try {
    const credentials = clientCredentials(config)
    const askAt = async (url: string): Promise<Data> => {
      if ((await probe(url)) !== 'there') throw new Error('no broker')
      return ask({ url, port: 'clients', credentials, limitMs: LIMIT_MS }, 'listener')
    }
    const { term, name, address } = await Promise.any(config.brokerUrls.map(askAt))
    if (typeof term !== 'number' || typeof name !== 'string' || typeof address !== 'string') return null
    // The name ends with the port, which the address has too.
    return { name: name.replace(/:\d+$/, ''), address, term }
  } catch (error) {
    if (error instanceof AggregateError || error instanceof StartError) return null
    throw error
  }
}

/** The listeners that answer, each with the URL of its health port. */
export async function readListenerHealth(config: Config): Promise<(ListenerHealth & { url: string })[]> {
  const urls = await findHealthUrls(config, 'listener')
  const answers = await Promise.all(urls.map((url) => getJson(`${url}/healthz`, LIMIT_MS).catch(() => null)))
  return answers.flatMap((answer, at) => (isOfListener(answer) ? { ...answer, url: urls[at]! } : []))
}

const isOfListener = (answer: unknown): answer is ListenerHealth =>
  isMap(answer) && answer.role === 'listener' && typeof answer.listener === 'string'

async function askHealthPorts(config: Config): Promise<FoundListener[]> {
  const answers = usesLogin(config)
    ? await (await import('./console.ts')).callConsole<unknown[]>(config, 'listeners')
    : await readListenerHealth(config)
  return answers.filter(isOfListener).map((health) => {
    const { listener: name, address, standing: state = 'waiting', term, why, certificate, definitions } = health
    return {
      name,
      address,
      state,
      term,
      why,
      certificate,
      definitions,
      ...(health.unprotected && { unprotected: true }),
      ...(health.missingSettings && { missingSettings: health.missingSettings }),
      ...(health.lockedOut && { lockedOut: health.lockedOut }),
      ...(health.guestPasswords && { guestPasswords: health.guestPasswords }),
    }
  })
}

/** Whether a TCP connection to `host:port` succeeds. */
function accepts(address: string): Promise<boolean> {
  const [, host, port] = /^(.+):(\d{1,5})$/.exec(address) ?? []
  if (host === undefined || Number(port) > 65_535) return Promise.resolve(false)
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port), signal: AbortSignal.timeout(LIMIT_MS) })
    socket.on('error', () => resolve(false))
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
  })
}
