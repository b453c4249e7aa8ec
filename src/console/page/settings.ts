/** Choices that the browser remembers. */
import { type Signal, signal } from '@preact/signals'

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
/** `light` or `dark`. */
export const theme = remembered('theme', matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')
/** The user as whom the page writes. */
export const user = remembered('user', 'guest')
/** The channel in which the page last wrote; empty if there is none. */
export const lastChannel = remembered('channel', '')

export const prefersStillness = (): boolean => matchMedia('(prefers-reduced-motion: reduce)').matches
