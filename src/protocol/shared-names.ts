/**
 * Built-in services that are younger than RPC workers, so that a user's worker may have one of their names. While it is
 * connected it gets the calls, except those whose envelope says `builtin`. The list is closed: the name of a new
 * service has a colon, which users' names cannot have.
 */
export const SHARED_NAMES: ReadonlySet<string> = new Set([
  'channel.delete',
  'listener',
  'listener.hold',
  'queue.purge',
  'routes',
  'routes.set',
  'schedule.delete',
  'schedule.set',
  'schedules',
])

/** JSON-RPC has no envelope, so there this stands before the method's name. */
export const BUILT_IN_PREFIX = 'compasso:'
