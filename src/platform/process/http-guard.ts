/**
 * Decides which HTTP requests are allowed. The gateway is meant for programs on this machine, but any web page in a browser on this
 * machine can send requests to it as well. Such requests are recognised and refused:
 * - A page of another site posts a form, or sends a request without reading the answer. Its Origin is not the gateway's, or the
 *   browser marks the request as cross-site.
 * - The domain of a page is pointed at 127.0.0.1 after the page was loaded (DNS rebinding), so that the browser takes both for the
 *   same origin. The Host is then that domain.
 * Other programs send neither Origin nor Sec-Fetch-Site, and use an address or a local name as Host.
 */
import { isIP } from 'node:net'
import { quote, type Refusal, refuse } from '../../protocol/errors.ts'

export type HttpRequestHead = {
  host: string | undefined
  origin: string | undefined
  /** `Sec-Fetch-Site` and `Sec-Fetch-Mode`, which browsers set and pages cannot change. */
  site: string | undefined
  mode: string | undefined
}

export type GuardOptions = {
  /** The one other origin whose pages are allowed, or null. */
  corsOrigin: string | null
  /** The host names that are allowed besides `localhost`. */
  ownNames: readonly string[]
}

/** @returns why the request is refused, or null */
export function refusalOf(
  { host, origin, site, mode }: HttpRequestHead,
  { corsOrigin, ownNames }: GuardOptions,
): Refusal | null {
  if (host !== undefined && !isOwnHost(host, ownNames)) {
    const advice = 'use an IP address or localhost, or add the name to HTTP_HOSTS'
    return refuse('unauthorised', `the host name ${quote(host)} is not allowed: ${advice}`, 'unknown_host')
  }
  if (origin !== undefined) {
    const same = host !== undefined && [`http://${host}`, `https://${host}`].includes(origin)
    if (same || origin === corsOrigin) return null
    return refuse(
      'unauthorised',
      `requests from pages of ${quote(origin)} are not allowed; HTTP_CORS_ORIGIN can allow one origin`,
    )
  }
  // Requests without CORS, for images and scripts, have no Origin. Following a link (`navigate`) is harmless.
  const foreign = site === 'cross-site' || site === 'same-site'
  if (!foreign || mode === 'navigate') return null
  return refuse('unauthorised', 'requests from pages of other sites are not allowed')
}

/** Allows addresses, `localhost` and the given names. A DNS server can rebind any other name, also one without dots. */
export function isOwnHost(host: string, ownNames: readonly string[]): boolean {
  const name = /^(?:\[([^\]]*)\]|([^:]*))(?::\d*)?$/.exec(host.toLowerCase())
  if (name === null) return false
  const bare = (name[1] ?? name[2]!).replace(/\.$/, '')
  if (isIP(bare) !== 0 || ownNames.some((own) => own.toLowerCase() === bare)) return true
  return bare === 'localhost' || bare.endsWith('.localhost')
}
