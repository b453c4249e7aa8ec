/**
 * The feature level that the listener's requests need, which it states as `knows`. Servers of 0.5.0 would give it a term
 * below that level, and would then refuse some of its requests and carry out others.
 */
export const LISTENER_LEVEL = 18
