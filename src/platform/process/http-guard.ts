/**
 * Decides which HTTP requests are allowed. The gateway is meant for programs on this machine, but any web page in a browser on this
 * machine can send requests to it as well. Such requests are recognised and refused:
 * - A page of another site posts a form, or sends a request without reading the answer. Its Origin is not the gateway's, or the
 *   browser marks the request as cross-site.
 * - The domain of a page is pointed at 127.0.0.1 after the page was loaded (DNS rebinding), so that the browser takes both for the
 *   same origin. The Host is then a public domain.
 * Other programs send neither Origin nor Sec-Fetch-Site, and use an address or a local name as Host.
 */
import { isIP } from 'node:net'
import { quote } from '../../protocol/errors.ts'

export type Asked = {
  host: string | undefined
  origin: string | undefined
  /** `Sec-Fetch-Site` and `Sec-Fetch-Mode`, which browsers set and pages cannot change. */
  site: string | undefined
  mode: string | undefined
}

export type GuardOptions = {
  /** The one other origin whose pages are allowed, or null. */
  corsOrigin: string | null
  /** A name of this host that is allowed even if it is a domain. */
  ownName: string
}

/** @returns why the request is refused, or null */
export function refusalOf({ host, origin, site, mode }: Asked, { corsOrigin, ownName }: GuardOptions): string | null {
  if (host !== undefined && !isOwnHost(host, ownName))
    return `the host name ${quote(host)} is not allowed: use an IP address, a name without dots, or set ADVERTISE_HOST`
  if (origin !== undefined) {
    const same = host !== undefined && [`http://${host}`, `https://${host}`].includes(origin)
    if (same || origin === corsOrigin) return null
    return `requests from pages of ${quote(origin)} are not allowed; HTTP_CORS_ORIGIN can allow one origin`
  }
  // Requests without CORS, for images and scripts, have no Origin. Following a link (`navigate`) is harmless.
  const foreign = site === 'cross-site' || site === 'same-site'
  return foreign && mode !== 'navigate' ? 'requests from pages of other sites are not allowed' : null
}

/** Allows addresses and names without dots: no public domain looks like that, so DNS rebinding cannot use them. */
export function isOwnHost(host: string, ownName: string): boolean {
  const name = /^(?:\[([^\]]*)\]|([^:]*))(?::\d*)?$/.exec(host.toLowerCase())
  if (name === null) return false
  const bare = (name[1] ?? name[2]!).replace(/\.$/, '')
  if (isIP(bare) !== 0 || bare === ownName.toLowerCase()) return true
  return bare !== '' && (!bare.includes('.') || bare.endsWith('.localhost'))
}
