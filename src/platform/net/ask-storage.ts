/** Asks a server's peer port about storage, and asks again while the server is reading its files. */
import { randomUUID } from 'node:crypto'
import type { Data } from '../../protocol/envelope.ts'
import type { StoragePreviews, StorageTools } from '../../protocol/storage-tools.ts'
import { type AskTarget, ask } from './ask.ts'

/** A server answers within a second that the reply is pending, but a busy one takes longer. */
const LIMIT_MS = 10_000

/** To repeat a request after an error without doing it twice, also on another server, pass the same `id`. */
export type Asking = { id?: string; onPending?(): void }

/** @returns the reply without the timestamp and the clock that every reply has */
async function askUntilDone(to: AskTarget, service: string, data: Data, asking: Asking): Promise<Data> {
  const request = { ...data, id: asking.id ?? randomUUID() }
  for (;;) {
    const { timestamp: _, clock: __, ...reply } = await ask({ limitMs: LIMIT_MS, ...to }, service, request)
    if (reply.pending !== true) return reply
    asking.onPending?.()
  }
}

/** @throws {AskError} */
export const askStorage = <Service extends keyof StorageTools>(
  to: AskTarget,
  service: Service,
  data: StorageTools[Service][0],
  asking: Asking = {},
) => askUntilDone(to, service, data, asking) as Promise<StorageTools[Service][1]>

/** Asks what `keep` or `erase` would remove. Nothing changes. @throws {AskError} */
export const askPreview = <Service extends keyof StoragePreviews>(
  to: AskTarget,
  service: Service,
  data: StorageTools[Service][0],
  asking: Asking = {},
) => askUntilDone(to, service, { ...data, preview: true }, asking) as Promise<StoragePreviews[Service]>
