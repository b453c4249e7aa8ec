/**
 * A listener delivers a job that it has taken ahead only within this time from its request, ms. The answer to an
 * erasure, or to a native purge, drop or pause, waits for as long, so that no older stock is delivered afterwards.
 */
export const STOCK_VALID_MS = 250
