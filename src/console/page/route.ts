/** The part of the address after `#`, such as `#queues/emails?state=dead`. So every screen can be linked to. */
import { batch, signal } from '@preact/signals'

/** A bookmark of RabbitMQ's page, such as `#/queues/shop/mail`, leads to that queue, or else to all queues. */
function followBookmark(): void {
  if (!location.hash.startsWith('#/')) return
  const [, vhost, name] = /^#\/queues\/([^/]+)\/([^/?]+)/.exec(location.hash) ?? []
  history.replaceState(null, '', name === undefined ? '#queues' : `#queues/${name}?vhost=${vhost}`)
}

function readRoute(): string[] {
  try {
    return location.hash.slice(1).split('?')[0]!.split('/').map(decodeURIComponent)
  } catch {
    return []
  }
}

const readQuery = (): string => location.hash.replace(/^[^?]*/, '')

followBookmark()
/** The name of the page, and then whatever the page wants. */
export const route = signal(readRoute())
const query = signal(readQuery())
addEventListener('hashchange', () =>
  batch(() => {
    followBookmark()
    route.value = readRoute()
    query.value = readQuery()
  }),
)

export const linkTo = (...parts: (string | number)[]): string => `#${parts.map(encodeURIComponent).join('/')}`

/** A link that keeps the parameters of the current address. */
export const linkWithin = (...parts: (string | number)[]): string => linkTo(...parts) + query.value

/** A parameter of the address; empty if it is missing. */
export const param = (name: string): string => new URLSearchParams(query.value).get(name) ?? ''

/** Changes parameters without a new entry in the browser's history. An empty value removes its parameter. */
export function setParams(changes: Record<string, string>): void {
  const all = { ...Object.fromEntries(new URLSearchParams(query.peek())), ...changes }
  const text = String(new URLSearchParams(Object.entries(all).filter(([, value]) => value !== '')))
  query.value = text && `?${text}`
  history.replaceState(null, '', linkWithin(...route.peek()))
}
