/**
 * Thrown by a check of the simulator that has no `fail` at hand, or after which the step cannot go on. Anything else that
 * is thrown during a run is a crash.
 */
export class Violation extends Error {}
