/** Sends public lines to servers that copy them, a few pieces at a time. */
import type { Replica } from '../../core/replica.ts'
import type { Effect } from '../../core/types.ts'
import { makeCopied } from '../../core/views/copy.ts'
import type { CopiedLines } from '../../platform/files/copy.ts'
import type { Store } from '../../platform/store/store.ts'
import type { ServerContext } from '../context.ts'
import { complainOfDamage } from '../peers/file-service.ts'
import type { Peers } from '../peers/peers.ts'

/** The number of bytes of public lines in one piece. A message must stay below 1 MiB. */
const COPY_BYTES = 768 * 1024
/** The maximum number of pieces read at the same time. A server whose request is ignored asks again. */
const MAX_COPIES = 4

type CopyEffect = Extract<Effect, { type: 'copy' }>

export function createCopySender(
  { messages, complain }: Pick<ServerContext, 'messages' | 'complain'>,
  { replica, store, peers }: { replica: Replica; store: Pick<Store, 'copy'>; peers: Pick<Peers, 'send'> },
): (effect: CopyEffect) => Promise<void> {
  let giving = 0
  /** The piece after the last one that was sent. It is read while the other server checks that one. */
  let ahead: { from: number; lines: Promise<CopiedLines | null> } | null = null

  const read = async ({ from, upTo }: CopyEffect): Promise<CopiedLines> => {
    const ready = ahead?.from === from ? ahead.lines : null
    ahead = null
    const lines = await ready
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
      // If this fails, the piece is read again when it is asked for, and the error is reported then.
      if (lines.to > effect.from && lines.to < effect.upTo)
        ahead = { from: lines.to, lines: store.copy(lines.to, effect.upTo, COPY_BYTES).catch(() => null) }
    } catch (error) {
      complainOfDamage(complain, error as Error)
    } finally {
      giving--
    }
  }
}
