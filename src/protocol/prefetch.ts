/**
 * A listener delivers a prefetched job only within this time from its request, ms. The answer to an erasure, or to a
 * native purge, drop or pause, waits for as long, so that no job that was prefetched earlier is delivered afterwards.
 */
export const PREFETCH_VALID_MS = 250
