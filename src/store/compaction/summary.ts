/**
 * What a build needs to know of new messages, by channel. A server makes this summary while it writes the messages, and
 * a build makes it of those that the server has missed. Both give the same manifest (K39).
 */

import type { Checksummed } from '../../core/records/sums.ts'
import { authorIn, channelIn, type LogCatalog } from '../../protocol/logs.ts'
import { authorsOf } from './authors.ts'
import { ALL } from './expiry.ts'
import { linesIn } from './file-access.ts'
import { isPlainMessage } from './lineages.ts'
import type { ChannelSummary } from './manifest.ts'

/** `bytes` are without pieces. */
export type NewMessages = Required<ChannelSummary> & {
  /** The filter of their users (authors.ts). */
  authors: bigint
  /** The position of the first one that is not plain (lineages.ts), or infinity. */
  firstNamed: number
}

/** It can be posted to a thread. */
export type MessageSummary = {
  bytes: number
  /** The position of the last message, or 0. */
  last: number
  channels: Map<string, NewMessages>
  /** The uploads that the messages name. */
  uploads: [upload: number, line: number, channel: string][]
}

/** Summaries of consecutive messages from a snapshot on, and the checksums of the live file that has them. */
export type WrittenMessages = { summaries: readonly MessageSummary[]; file: Checksummed }

export const emptySummary = (): MessageSummary => ({ bytes: 0, last: 0, channels: new Map(), uploads: [] })

/**
 * Adds whole lines. Such chunks may come in any order.
 * @param grown gets the names of their channels
 */
export function summarise(catalog: LogCatalog, summary: MessageSummary, lines: Buffer, grown?: Set<string>): void {
  const declared = catalog.of(catalog.publications)
  for (const { n, time, start, end, fields } of linesIn(catalog, catalog.publications, lines)) {
    const channel = channelIn(declared, fields)
    const name = typeof channel === 'string' ? channel : ALL
    let messages = summary.channels.get(name)
    if (messages === undefined) {
      messages = {
        name,
        bytes: 0,
        lines: 0,
        first: n,
        time,
        last: n,
        authors: 0n,
        firstNamed: Number.POSITIVE_INFINITY,
      }
      summary.channels.set(name, messages)
    }
    if (n < messages.first) Object.assign(messages, { first: n, time })
    if (n > messages.last) messages.last = n
    if (n > summary.last) summary.last = n
    messages.bytes += end - start
    messages.lines++
    if (!isPlainMessage(declared, fields)) messages.firstNamed = Math.min(messages.firstNamed, n)
    const authors = authorsOf(authorIn(declared, fields), fields.lineage)
    if (authors !== 0n) messages.authors |= authors
    for (const { began } of declared.largeValues?.(fields) ?? []) summary.uploads.push([began, n, name])
    grown?.add(name)
  }
  summary.bytes += lines.length
}
