/**
 * Chooses the id under which a write is deduplicated, if it came with a client key. The id is prefixed with the key's
 * *scope*, so that two keys can use the same id.
 */
import { scopedId } from '../../protocol/id-scope.ts'
import { isStampId } from '../../protocol/stamp.ts'
import type { Replica, WriteItem } from '../state.ts'
import { isSharedId } from './upgrade/shared-ids.ts'

type Write = Pick<WriteItem, 'id' | 'scope'>

/** The ids that brokers make up are unique without a scope. */
export const isKeyed = ({ id, scope }: Write): boolean => scope !== undefined && !isStampId(id)

export const eventIdOf = (engine: Pick<Replica, 'window' | 'position'>, write: Write): string =>
  !isKeyed(write) || isSharedId(engine, write.id) ? write.id : scopedId(write.scope, write.id)
