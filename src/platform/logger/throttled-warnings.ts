/**
 * Warnings about invalid input from outside. A warning is logged at once, but at most one of each kind every few
 * seconds, however much invalid input arrives.
 */
/** The part of a logger that is used here. */
type WarningLog = { warn(fields: Record<string, unknown>, text: string): void }

export type ThrottledWarn = (kind: string, fields?: Record<string, unknown>) => void

const QUIET_MS = 5000

/**
 * @param log where to write; without it, nothing is written
 * @param mostReasons how many warnings of one kind are logged in that time, if their fields `why` or `queue` differ
 * @returns a function that logs a warning, or counts it for the next line of the same kind
 */
export function createThrottledWarn(log: WarningLog | undefined, mostReasons = 1): ThrottledWarn {
  const kinds = new Map<string, { until: number; suppressed: number; reasons: unknown[] }>()
  return (kind, fields = {}) => {
    const now = Date.now()
    const last = kinds.get(kind)
    const reason = fields.queue === undefined ? fields.why : `${fields.queue}\n${fields.why}`
    if (last !== undefined && now < last.until) {
      if (last.reasons.length >= mostReasons || last.reasons.includes(reason)) last.suppressed++
      else {
        last.reasons.push(reason)
        log?.warn(fields, kind)
      }
      return
    }
    kinds.set(kind, { until: now + QUIET_MS, suppressed: 0, reasons: [reason] })
    const before = last?.suppressed ?? 0
    log?.warn(before === 0 ? fields : { ...fields, suppressed: before }, kind)
  }
}
