/**
 * The interface of the code that forwards dead letters and due delayed messages from one queue to others (README.md).
 * Each queue with a dead-letter exchange has a `Forwarder`, each replicated queue a `JobSender`, and each virtual host
 * its `WaitingQueues`, in which messages wait for a queue that cannot take them yet.
 */
export { Forwarder } from './forwarder.ts'
export { isRefusalOfCopies, JobSender } from './job-sender.ts'
export { isMadeAfter, keyOf } from './router.ts'
export type { ForwarderHost, Source, Waiting } from './types.ts'
export { WaitingQueues } from './waiting-queues.ts'
export { waitingRoleOf } from './waiting-role.ts'
