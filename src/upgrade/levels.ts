/** The feature levels that stored data may have. */

/** The level of data that states none. */
export const OLDEST_LEVEL = 6

/** The lowest level at which a cluster serves clients. It is the newest level of release 0.5.0. */
export const SERVED_LEVEL = 18

/** The rise to this level gives each client key its own request ids. */
export const SCOPES_LEVEL = 12
