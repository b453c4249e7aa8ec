/** Choices that the browser remembers. */
import { computed, type Signal, signal } from '@preact/signals'

/** A signal whose value survives a reload, where the browser allows it. */
export function remembered(key: string, fallback: string): Signal<string> {
  const setting = signal(fallback)
  try {
    setting.value = localStorage.getItem(key) ?? fallback
    setting.subscribe((value) => (value === fallback ? localStorage.removeItem(key) : localStorage.setItem(key, value)))
  } catch {
    // Storage is switched off. The choice lasts until the page is closed.
  }
  return setting
}

/** `en` or `pt`. */
export const language = remembered('language', navigator.language.startsWith('pt') ? 'pt' : 'en')

const prefersDark = matchMedia('(prefers-color-scheme: dark)')
const systemTheme = signal(prefersDark.matches ? 'dark' : 'light')
prefersDark.addEventListener('change', ({ matches }) => {
  systemTheme.value = matches ? 'dark' : 'light'
})
/** Empty while the page follows the system's theme. */
const chosenTheme = remembered('theme', '')
/** `light` or `dark`. */
export const theme = computed(() => chosenTheme.value || systemTheme.value)

export function switchTheme(): void {
  const other = theme.value === 'dark' ? 'light' : 'dark'
  chosenTheme.value = other === systemTheme.value ? '' : other
}

/** The user as whom the page writes. */
export const user = remembered('user', 'guest')
/** The channel in which the page last wrote; empty if there is none. */
export const lastChannel = remembered('channel', '')

export const prefersStillness = (): boolean => matchMedia('(prefers-reduced-motion: reduce)').matches
