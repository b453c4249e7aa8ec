/** Checks the reader of an account or of direct messages again: the password may have changed during the wait. */

import type { Outcome } from '../../core/types.ts'
import type { Tokens } from '../../platform/keys/tokens.ts'
import type { LevelState } from '../../protocol/levels.ts'
import { MESSAGES_LOG } from '../../protocol/names.ts'
import type { Query } from '../../protocol/service.ts'
import { type AccountRules, account, opensCluster } from '../../services/accounts/account.ts'
import type { AccountState } from '../../services/accounts/state.ts'
import { isCourseQuery } from '../../services/channels/course-query.ts'
import type { ReplyTo } from '../clients/replies.ts'
import { UNCERTAIN } from '../own-request.ts'
import { checkToken } from './acting-user.ts'

/** @param proven receives the queries for direct messages whose reader has shown a token, with that reader */
export function createReaderCheck(
  tokens: Tokens,
  state: AccountState & LevelState,
  proven: WeakMap<Query, string>,
  rules: AccountRules = {},
) {
  return ({ batch, index }: ReplyTo, outcome: Outcome): Outcome => {
    const { service, data } = batch.requests[index]!
    if (service === account.name && 'data' in outcome) {
      const user = data.user as string
      const isCurrent = outcome.stale !== true && outcome.data.protected === state.passwords.has(user)
      const refusal = isCurrent ? checkToken(tokens, state, user, data.token) : UNCERTAIN
      if (refusal !== null) return { refusal }
      const hash = state.passwords.get(user)
      if (hash === undefined || opensCluster(hash, state, rules)) return outcome
      return { ...outcome, data: { ...outcome.data, outsider: true } }
    }
    if (!('query' in outcome) || outcome.query.log !== MESSAGES_LOG) return outcome
    if (outcome.stale) return { refusal: UNCERTAIN }
    const reader = isCourseQuery(outcome.query) ? outcome.query.reader : service === 'history' && data.user
    if (typeof reader !== 'string' || !state.passwords.has(reader)) return outcome
    const refusal = checkToken(tokens, state, reader, data.token)
    if (refusal !== null) return { refusal }
    proven.set(outcome.query, reader)
    return outcome
  }
}
