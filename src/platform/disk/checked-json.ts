/** JSON files that detect changed bytes: their last member is the CRC-32 of all the text before it. */
import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'

const CHECKED = /^([\s\S]*),\n {2}"crc": (\d{1,10})\n}\n$/

/** Writes a JSON object, which must not be empty. */
export function showChecked(value: object): string {
  const text = JSON.stringify(value, null, 2).slice(0, -2)
  return `${text},\n  "crc": ${crc32(text)}\n}\n`
}

/** Reads a text made by `showChecked`. @throws an error that says what is wrong */
export function readChecked(text: string): unknown {
  const match = CHECKED.exec(text)
  if (match === null) throw new Error('it does not end with its checksum')
  if (String(crc32(match[1]!)) !== match[2]) throw new Error('its checksum is wrong')
  return JSON.parse(`${match[1]}}`)
}

export const sha256Of = (text: string | Uint8Array): string => createHash('sha256').update(text).digest('hex')
