/** A progress bar on standard error. It appears only on a terminal, and only if the work takes longer than a moment. */
const WIDTH = 30
const SHOW_AFTER_MS = 300
const EVERY_MS = 100
const CLEAR_LINE = '\r\u001b[K'

export type Progress = {
  /** Reports that a further amount of the work is done. */
  add(amount: number): void
  /** Removes the bar. */
  end(): void
}

/** @param total the amount at which the work is complete */
export function createProgress(what: string, total: number): Progress {
  const shown = process.stderr.isTTY === true
  let done = 0
  let nextAt = Date.now() + SHOW_AFTER_MS
  let drawn = false
  return {
    add(amount) {
      done += amount
      if (!shown || Date.now() < nextAt) return
      nextAt = Date.now() + EVERY_MS
      drawn = true
      process.stderr.write(`${CLEAR_LINE}${bar(what, Math.min(1, done / Math.max(1, total)))}`)
    },
    end() {
      if (drawn) process.stderr.write(CLEAR_LINE)
      drawn = false
    },
  }
}

/** `exporting  ███████░░░  64 %` */
export function bar(what: string, share: number): string {
  const full = Math.round(share * WIDTH)
  return `${what}  ${'█'.repeat(full)}${'░'.repeat(WIDTH - full)}  ${Math.floor(share * 100)} %`
}
