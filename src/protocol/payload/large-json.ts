/** Large values where they are JSON: on the command line, in the gateways and in the console. */
import { LIMITS } from '../limits.ts'

/** The longest JSON that is read for a large value. Escapes such as \u00e3 make a text up to three times as long. */
export const LARGE_JSON_BYTES = 3 * LIMITS.large.bytes + LIMITS.frameBytes

export const LARGE_LIMIT = `a payload or result may have at most ${LIMITS.large.bytes >> 20} MiB`
