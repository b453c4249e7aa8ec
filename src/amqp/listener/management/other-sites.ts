/** Recognises the requests that a page of another site makes in the user's browser (D50). */
import type { IncomingMessage } from 'node:http'
import { isOwnHost } from '../../../platform/process/http-guard.ts'

export const OTHER_SITE = 'requests from pages of other sites are not allowed'
export const GUEST_ELSEWHERE = 'the password guest works only at an IP address, localhost or one of HTTP_HOSTS'

/** Browsers send `Sec-Fetch-Site` only over TLS and to loopback. It also holds behind a proxy that changes `Host`. */
export function isFromOtherSite({ headers: { origin, host, 'sec-fetch-site': site } }: IncomingMessage): boolean {
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  return origin !== undefined && origin !== `http://${host}` && origin !== `https://${host}`
}

/**
 * Over plain HTTP, a page's read of its own origin has neither `Origin` nor `Sec-Fetch-Site`. But it has
 * `Accept-Language`, which no page can remove. The `fetch` of Node and of Deno sends that too. They add
 * `Sec-Fetch-Mode` or offer Brotli, which no page can do, and browsers do only together with `Sec-Fetch-Site`.
 * Chromium's headless shell sends no language, but its pages cannot change `User-Agent`.
 */
export function isFromBrowser({ headers }: IncomingMessage): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true
  const isProgram = headers['sec-fetch-mode'] !== undefined || /\bbr\b/.test(`${headers['accept-encoding']}`)
  const isChromium = headers['user-agent']?.includes('Chrome/') === true
  return (headers['accept-language'] !== undefined || isChromium) && !isProgram
}

/** Any site can point its name at this machine (DNS rebinding), and every site knows this password. */
export const isGuestElsewhere = (
  { headers }: IncomingMessage,
  password: string,
  ownNames: readonly string[],
): boolean => password === 'guest' && !isOwnHost(headers.host ?? '', ownNames)
