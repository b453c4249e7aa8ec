/**
 * Checks the user name under which a request acts, which is called its actor. A client may write under a name that has
 * never logged in, so every such write must be kept from imitating an existing user with a name that looks the same.
 * The server calls these checks before it accepts a request (src/server/accounts). `checkLook` refuses a new name that
 * has invisible characters, mixes alphabets, or looks like a user's name. This file adds the exceptions for names that
 * wrote data before that check existed. Names that look alike are *twins*, and have the same *skeleton*
 * (look-alikes.ts).
 */

import type { Refusal } from '../protocol/errors.ts'
import { login } from './accounts/login.ts'
import type { AccountState } from './accounts/state.ts'
import { checkLook } from './accounts/user-names.ts'
import { isPlain, skeletonOf, visible } from './look-alikes.ts'

/** The names that the state knows as the authors of stored data, whether or not they have logged in. */
type KnownAuthors<State> = {
  /** The logs whose authors the state records. */
  logs: readonly string[]
  has(state: State, name: string): boolean
  /** Finds the author who has this name, or another Unicode spelling of it. */
  findSpelling(state: State, name: string): string | undefined
}

export type ActorChecks<State> = {
  /** Returns the refusal of a write to this log under this name, or null if the name is allowed. */
  checkActor(name: string, log: string, state: State): Refusal | null
  /** Returns the stored name that differs from this one only in its Unicode normal form, or else the name itself. */
  findUser(name: string, state: State): string
}

export function createActorChecks<State extends AccountState>(authors: KnownAuthors<State>): ActorChecks<State> {
  return {
    checkActor(name, log, state) {
      const refusal = checkLook(name, state)
      if (refusal === null) return null
      // A new user could not have this name, but older data may have it, and its author must be able to go on writing.
      const isKnownAuthor = authors.has(state, name)
      const recordsAuthors = authors.logs.includes(log)
      if (isKnownAuthor && recordsAuthors) return null
      const visibleName = visible(name)
      // No exception is made for a new name that is entirely invisible, nor for a name that imitates an existing user.
      if (visibleName === '' && !isKnownAuthor) return refusal
      if (state.users.hasTwin(name) || state.skeletons.has(skeletonOf(visibleName))) return refusal
      if (isKnownAuthor) return null
      // The state does not record the authors of the other logs, so the name may be an old author's. It is allowed if
      // it passes without its invisible characters, except in a login, which would create a user.
      return !recordsAuthors && log !== login.log && checkLook(visibleName, state) === null ? null : refusal
    },

    findUser(name, state) {
      // A plain ASCII name has only one normal form, and a stored name always means itself.
      if (isPlain(name) || state.users.has(name) || authors.has(state, name)) return name
      const composed = name.normalize()
      const candidates = [state.users.find(name), authors.findSpelling(state, name)]
      return candidates.find((candidate) => candidate?.normalize() === composed) ?? name
    },
  }
}
