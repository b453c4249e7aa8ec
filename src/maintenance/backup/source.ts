/** The server from which a backup is copied. */
import type { Authority } from '../../platform/net/ask.ts'
import { type AskTarget, ask } from '../../platform/net/ask.ts'
import { askStorage } from '../../platform/net/ask-storage.ts'
import { createExchanges } from '../../platform/net/zmtp/exchange.ts'
import { sameView } from '../../protocol/replica.ts'
import type { ServerReply } from '../../protocol/status.ts'
import { INVENTORY, type Inventory } from '../../server/storage/inventory.ts'
import type { RepairSource } from '../../store/files/source.ts'

const LIMIT_MS = 5000

/** A server, and the status that it has given after the backup began. */
export type Answered = { url: string; status: ServerReply }

/** E1: the servers that may be asked, and the clock up to which they must have ordered. None without a quorum. */
export function chooseSources(all: readonly Answered[]): { sources: Answered[]; after: number } {
  const installed = all.filter(({ status }) => status.state === 'installed')
  // A server answers twice if it has got the address of a dead one that ref still lists.
  const members = [...new Map(installed.map((one) => [one.status.rank, one])).values()]
  const isInQuorum = ({ status: { view } }: Answered): boolean =>
    members.filter(({ status }) => sameView(status.view, view)).length >= view!.quorum
  const sources = [...members.filter(isInQuorum), ...all.filter(({ status }) => status.state === 'following')]
  return { sources, after: Math.max(0, ...sources.map(({ status }) => status.clock)) }
}

/** Its functions throw an `AskError` if the server refuses or does not answer. */
export type Source = RepairSource & {
  inventory(after: number): Promise<Inventory>
  /** It also works after `close`. */
  mark(digest: string, replaces: string | undefined): Promise<unknown>
  close(): void
}

export function connectSource({ url, status }: Answered, credentials: Authority): Source {
  const to: AskTarget = { url, port: 'peers', credentials, limitMs: LIMIT_MS }
  // A connection takes one request at a time.
  const idle: ReturnType<typeof createExchanges>[] = []
  return {
    name: `server-${status.rank}`,
    async inventory(after) {
      const { token, length, bytes } = await askStorage(to, 'inventory', { after })
      const pages = [bytes]
      for (let from = bytes.length; from < length; from += pages.at(-1)!.length)
        pages.push((await askStorage(to, 'inventory', { token, from })).bytes)
      return INVENTORY.parse(JSON.parse(Buffer.concat(pages).toString()))
    },
    mark: (digest, replaces) => askStorage(to, 'backup', { digest, ...(replaces && { replaces }) }),
    async give(log, from, end) {
      const kept = idle.pop() ?? createExchanges(typeof credentials === 'function' ? undefined : credentials)
      const { bytes } = await ask({ ...to, kept }, 'file', { log, from, to: end, backup: true }).finally(() =>
        idle.push(kept),
      )
      return bytes instanceof Uint8Array ? bytes : null
    },
    // Another server is asked only with an inventory of its own.
    next() {},
    close() {
      for (const kept of idle) kept.close()
    },
  }
}
