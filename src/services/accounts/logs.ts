/**
 * Declares the logs of logins and of password hashes. These lines expire only by the cluster's fallback retention
 * policy, and the erasure of a user removes the lines whose field `user` names that user. protocol/logs.ts describes
 * each field.
 */
import type { LogDeclaration } from '../../protocol/logs.ts'
import { PASSWORDS_LOG } from '../../protocol/names.ts'

export const SESSIONS_LOG = '_sessions'

export const ACCOUNT_LOGS: Record<string, LogDeclaration> = {
  logins: { ends: 'by fallback', authors: ['user'], isAccount: true },
  [PASSWORDS_LOG]: { ends: 'by fallback', authors: ['user'], isAccount: true },
  // These lines name nobody.
  [SESSIONS_LOG]: { ends: 'as ring', onlyForState: true, authors: [] },
}
