import { escapeJson, escapeUnit } from '../../protocol/escape.ts'

const SHORT: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t' }

/** Escapes every character that could forge or reorder a line. */
export function escapeControls(text: string): string {
  return escapeJson(text.toWellFormed().replace(/\p{Cc}/gu, (c) => SHORT[c] ?? escapeUnit(c)))
}
