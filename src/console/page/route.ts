/** The part of the address after `#`, such as `#messages/channel/choro`. So every screen can be linked to. */
import { signal } from '@preact/signals'

function read(): string[] {
  try {
    return location.hash.slice(1).split('/').map(decodeURIComponent)
  } catch {
    return []
  }
}

/** The name of the page, and then whatever the page wants. */
export const route = signal(read())
addEventListener('hashchange', () => {
  route.value = read()
})

export const linkTo = (...parts: (string | number)[]): string => `#${parts.map(encodeURIComponent).join('/')}`
