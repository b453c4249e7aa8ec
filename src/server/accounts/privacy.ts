/** Keeps hashes, and the direct messages of users with a password, from those who may not see them (A6). */
import type { Data } from '../../protocol/envelope.ts'
import { MESSAGES_LOG, PASSWORDS_LOG } from '../../protocol/names.ts'
import type { ReplicaMessage } from '../../protocol/replica.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import type { AccountState } from '../../services/accounts/state.ts'
import type { VisibleFiles } from '../visible-files.ts'

/** Clients that know nothing of passwords show this in place of the text. */
const WITHHELD = '(private: to read it, give your name a password and log in)'
const FOR_ERASED = '(private: its recipient has erased the account, so only its sender can read it, with a password)'

/** A direct message as everybody may see it. */
export function withoutPrivateText(map: Data, { passwords }: AccountState): Data {
  const isPrivate = passwords.has(map.src as string) || passwords.has(map.dst as string)
  return isPrivate ? { ...map, message: WITHHELD, private: true } : map
}

/** A stored direct message as a reader may see it. @param reader one of its two users, if a token has proved that */
export function asReadBy(
  reader: string | undefined,
  item: Data,
  state: AccountState,
  kept: Pick<VisibleFiles, 'isWithheld'>,
): Data {
  if (reader !== item.src && kept.isWithheld(item.n as number, item.dst))
    return { ...item, message: FOR_ERASED, private: true }
  return reader === undefined ? withoutPrivateText(item, state) : item
}

/** An event of `cuts.jsonl` may name what is being erased. */
const PRIVATE_LOGS: readonly string[] = [MESSAGES_LOG, PASSWORDS_LOG, CUTS_LOG]

/** Whether anybody may watch this message between servers. */
export const isPublic = (message: ReplicaMessage): boolean =>
  message.type !== 'events' || message.logs.every(([log]) => !PRIVATE_LOGS.includes(log))
