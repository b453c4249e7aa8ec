/**
 * The names of the routes in which the AMQP listener stores users, virtual hosts, permissions and policies. Only the
 * listener and a salvage read their values. Others go by the *marks*, which are routes that say something by their mere
 * existence. No mark is ever removed.
 */

/** All these routes begin with this. The name of any other route is a hash without a space. */
export const DEFINITION_PREFIX = 'definition '

/** The `kind` in their values. */
export const DEFINITION_KIND = 'definition'

export const MARKS = {
  /** The variables or the definitions file have named a user. */
  hadUsers: `${DEFINITION_PREFIX}mark: had users`,
  /** An operator has deleted the built-in `guest`, or has given it a password. */
  lostGuest: `${DEFINITION_PREFIX}mark: lost guest`,
  /** An operator has taken a right from the built-in `guest`. */
  limitedGuest: `${DEFINITION_PREFIX}mark: limited guest`,
  /** Something is stored that a listener's settings do not tell it. So one that would ignore it gets no term (D44). */
  provisioned: `${DEFINITION_PREFIX}mark: provisioned`,
  /** The cluster follows RabbitMQ 3 unless its settings name a version. */
  followsVersion3: `${DEFINITION_PREFIX}mark: RabbitMQ 3`,
} as const

export type Mark = (typeof MARKS)[keyof typeof MARKS]

/** With one of these, a client without a login has no rights. */
export const CLOSING_MARKS: readonly Mark[] = [MARKS.hadUsers, MARKS.lostGuest, MARKS.limitedGuest]
