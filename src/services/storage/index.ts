/**
 * The module `storage`: retention policies, erasures, and the servers' agreement on compactions, which remove expired
 * and erased lines from the log files. All its events go into one log, `cuts.jsonl`, and their field `op` says what
 * they do. A log has only one `apply`, so this file attaches it to one of the services, and dispatches by `op`.
 */

import type { ErrorCode } from '../../protocol/errors.ts'
import { readOrigin } from '../../protocol/replica.ts'
import type { AppliedEvent } from '../../protocol/service.ts'
import { applyLimits } from '../ends.ts'
import type { ErasableState } from '../forget.ts'
import { eraseAccount } from './account.ts'
import { applyBackup, markBackup } from './backup.ts'
import { applyAcknowledge, applyBuilt, applyProposal, compact } from './compactions.ts'
import { deleteChannel } from './delete-channel.ts'
import { applyErase, erase, erasure } from './erase.ts'
import { applyKeep, keep } from './keep.ts'
import { applyClean } from './receipts.ts'
import { applyTime, confirmTime } from './time.ts'

/** @internal */
export const STORAGE = {
  name: 'rules and erasures',
  services: [erasure, eraseAccount, deleteChannel, keep, erase, confirmTime, markBackup, { ...compact, apply }],
}

function apply({ n, origin, body, time }: AppliedEvent, state: ErasableState): ErrorCode | null {
  // The rank is the number of the server that has made the event, and `n` is the event's position in the order.
  const rank = readOrigin(origin)?.rank ?? 0
  const now = typeof body.now === 'number' ? body.now : time
  switch (body.op) {
    case 'time':
      return applyTime(n, now, state)
    case 'backup':
      return applyBackup(body, state)
    case 'keep':
      return applyKeep(n, now, body, state)
    case 'erase':
      return applyErase(n, now, body, state)
    case 'cut':
      return applyProposal(n, body, state)
    case 'built':
      return applyBuilt(n, rank, body, state)
    case 'clean':
      return applyClean(rank, body, state)
    case 'acknowledge':
      return applyAcknowledge(body, state)
    case 'limits':
      return applyLimits(rank, body, state)
    default:
      return 'bad_request'
  }
}
