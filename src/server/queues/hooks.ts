/** What the server's code for the heart of the queues calls in the folders of the features, apart from features.ts. */

// Which troubles a listener's queues have, and from which they are exempt.
export { findDelayQueues } from './listeners/delay-queues.ts'
// When the queues of the listener in this thread have work.
export { createWatches } from './listeners/watches.ts'
// What a parked job waits for, in the replies that describe jobs.
export { addWaitsFor, MAX_WAITS_LISTED } from './waits/reader.ts'
// The timeline of a workflow, for `queue.job`.
export { TimelineCollector } from './workflows/timeline.ts'
// The id, the current payload and the running runs of a workflow, in the replies that describe jobs.
export { addIds, RunsUnderWay, withCurrentPayload } from './workflows/views.ts'
