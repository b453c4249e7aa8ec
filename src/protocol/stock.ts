/**
 * A listener delivers a job that it has taken ahead only within this time from its request, ms. The answer to an
 * erasure waits for as long, so that no erased job leaves a listener's stock afterwards.
 */
export const STOCK_VALID_MS = 250
