/** The time limits of a stop, ms. Each lies inside the next, so that no limit cuts off the work of the one before. */

/** A server answers the requests that it has. */
export const QUIET_LIMIT_MS = 3000
/** A process ends itself. In the added time, a server leaves the view and writes its last checkpoint. */
export const STOP_LIMIT_MS = QUIET_LIMIT_MS + 2000
/** The launcher kills a server. In the added time, the server can say that it did not stop in time. */
export const KILL_LIMIT_MS = STOP_LIMIT_MS + 300
/** A node waits for its listener and console, before its server stops. */
export const EDGE_LIMIT_MS = 2000
/** A node ends itself. In the added time, its broker sends the last replies. Docker kills it after 10 s. */
export const NODE_LIMIT_MS = EDGE_LIMIT_MS + STOP_LIMIT_MS + 2000
