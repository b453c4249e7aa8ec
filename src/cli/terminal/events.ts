/** Formats a message as one line. */

import type { Data } from '../../client/client.ts'
import { COLOURS, coloured, isColorSupported } from '../../platform/text/colours.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { showPayload } from '../../protocol/payload/shown.ts'
import { stringify } from '../../protocol/payload/text.ts'
import { readTimestamp } from '../../protocol/time.ts'
import { shownName } from './queue-names.ts'

const GRAY = 90

/**
 * Such as `18:03:01  #52  choro  ana: Good evening`; without `#52` if the event has no position.
 * @param colours default: whether the terminal supports them
 */
export function describeEvent(event: Data, colours: boolean = isColorSupported): string {
  const paint = (text: string, code: number): string => coloured(text, code, colours)
  const who = (name: unknown): string => paint(escapeControls(String(name)), colourOf(String(name)))
  const parts = [paint(timeOf(event), GRAY)]
  if (typeof event.n === 'number') parts.push(paint(`#${event.n}`, GRAY))
  const text = escapeControls(showPayload(event) ?? String(event.message))
  const sender = event.user === '' ? '' : `${who(event.user)}: `
  const key = typeof event.key === 'string' ? `${paint(`[${escapeControls(event.key)}]`, GRAY)} ` : ''
  if (event.channel !== undefined)
    parts.push(paint(escapeControls(shownName(String(event.channel))), GRAY), sender + key + text)
  else parts.push(`${who(event.src)} → ${who(event.dst)}: ${text}`)
  if (event.meta !== undefined) parts.push(paint(`meta ${escapeControls(stringify(event.meta))}`, GRAY))
  return parts.join('  ')
}

/** The local time, with the date if it is not today. */
function timeOf(event: Data): string {
  const ms = readTimestamp(event.time ?? event.timestamp)
  if (ms === null) return '--:--:--'
  const time = new Date(ms)
  const two = (value: number): string => String(value).padStart(2, '0')
  const clock = [time.getHours(), time.getMinutes(), time.getSeconds()].map(two).join(':')
  if (time.toDateString() === new Date().toDateString()) return clock
  return `${time.getFullYear()}-${two(time.getMonth() + 1)}-${two(time.getDate())} ${clock}`
}

/** The same name always gets the same colour. */
function colourOf(name: string): number {
  let sum = 0
  for (const c of name) sum = (sum * 31 + c.codePointAt(0)!) % 65_521
  return COLOURS[sum % COLOURS.length]!
}
