/**
 * The calls from the queues' common code into their optional features, such as keys and workflows, when a single job
 * changes its state or is looked at. Most of these *hooks* run for every job, so they are re-exported for direct calls,
 * and are not loops over the features.
 *
 * The common code reaches the features only through their list (features.ts) and three files of hooks. There are three
 * so that no imports form a cycle: the hooks here never change a job's state, those in feed-hooks.ts may, and those in
 * request-hooks.ts may also make a queue load more jobs.
 */

// Which jobs of its key a job waits for.
export { findDeadBlocker } from './keys/dead-blocker.ts'
export { isKeyHeld, keyHeldUntil } from './keys/held-keys.ts'
export {
  firstOfKey,
  firstPackedBlocked,
  hasJobOfKey,
  inMemoryOfKey,
  isBehindKey,
  linkToKey,
  previousOfKey,
  unlinkFromKey,
  wakeKey,
} from './keys/order.ts'
export { KeySlots } from './keys/slots.ts'
// The delivery order that a listener has asked for, and the dead jobs that no limit counts.
export { countExhausted, DELIVERY_ORDER_KINDS, DeliveryOrder } from './listeners/delivery-order.ts'
// The fields of a stored event that say who has set a schedule.
export { authorSchema } from './schedules/owners.ts'
export { isJobInLease, isPastFinishing } from './steps/line.ts'
export { closeStep, countEnds, noteClosed, noteDeleted, updateLinks } from './steps/links.ts'
// Whether a job sleeps or waits for a signal, and what a take or a retry does to those waits.
export { hasBegunWait, hasDiverged, isParked, parkingAt, restartWorkflow, resume } from './waits/ending.ts'
export { restartPlainParent } from './waits/plain-parents.ts'
// The links between a parent and its steps, which follow a job when it dies or closes.
export { findLink, hasLink, visitLinks } from './waits/step-packing.ts'
// Which workflows a worker of 0.5.0 may have begun.
export { describeUnnumbered, findUnnumbered, noteNumbering } from './workflows/numbering.ts'
// What a retry and a report of progress do to a workflow's record, and which of its waits takes which signal.
export { reopen, whyStaysDead } from './workflows/reopening.ts'
export { noteProgress } from './workflows/rows.ts'
export { deliverSignals, isLate, moveSignals } from './workflows/signals.ts'
