/** Sends public lines to servers that copy them, a few pieces at a time. */
import type { Replica } from '../../core/replica.ts'
import type { Effect } from '../../core/types.ts'
import { makeCopied } from '../../core/views/copy.ts'
import type { Instance } from '../../protocol/replica.ts'
import type { Store } from '../../store/directory/store.ts'
import type { CopiedLines } from '../../store/files/copy.ts'
import type { ServerContext } from '../context.ts'
import { warnOfDamage } from '../peers/file-service.ts'
import type { Peers } from '../peers/peers.ts'

/** The number of bytes of public lines in one piece. A message must stay below 1 MiB. */
const COPY_BYTES = 768 * 1024
/** The maximum number of pieces read at the same time. A server whose request is ignored asks again. */
const MAX_COPIES = 4
/** How long a piece that was read ahead is kept, ms. */
const AHEAD_MS = 1000

type CopyEffect = Extract<Effect, { type: 'copy' }>

export function createCopySender(
  { messages, warn }: Pick<ServerContext, 'messages' | 'warn'>,
  { replica, store, peers }: { replica: Replica; store: Pick<Store, 'copy'>; peers: Pick<Peers, 'send'> },
): (effect: CopyEffect) => Promise<void> {
  let giving = 0
  /** For each server, the piece after the last one that it got. It is read while that server checks the last one. */
  const ahead = new Map<Instance, { from: number; lines: Promise<CopiedLines | null>; timer: NodeJS.Timeout }>()

  const forget = (to: Instance): void => {
    clearTimeout(ahead.get(to)?.timer)
    ahead.delete(to)
  }
  const readAhead = (to: Instance, from: number, upTo: number): void => {
    forget(to)
    if (ahead.size >= MAX_COPIES) return
    // If this fails, the piece is read again when it is asked for, and the error is reported then.
    const lines = store.copy(from, upTo, COPY_BYTES).catch(() => null)
    ahead.set(to, { from, lines, timer: setTimeout(forget, AHEAD_MS, to).unref() })
  }
  const read = async ({ to, from, upTo }: CopyEffect): Promise<CopiedLines> => {
    const ready = ahead.get(to)
    forget(to)
    const lines = ready?.from === from ? await ready.lines : null
    return lines !== null && lines.to > from && lines.to <= upTo ? lines : store.copy(from, upTo, COPY_BYTES)
  }
  return async (effect) => {
    if (giving >= MAX_COPIES) return
    giving++
    try {
      const lines = await read(effect)
      const message = makeCopied(replica, effect.from, lines, effect.view)
      messages?.sent('server>server copied', message.instance, message.clock)
      peers.send(effect.to, message)
      if (lines.to > effect.from && lines.to < effect.upTo) readAhead(effect.to, lines.to, effect.upTo)
    } catch (error) {
      warnOfDamage(warn, error as Error)
    } finally {
      giving--
    }
  }
}
