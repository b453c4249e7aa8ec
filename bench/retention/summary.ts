/** Makes figures from the looks at a cluster that forgets. */

/** `disk` and `memory` are those of the largest server, in MB. */
export type Look = {
  ms: number
  position: number
  /** The last cut to which all servers have switched. */
  cut: number
  /** From the event of a cut until the last server has switched to it. */
  isCutting: boolean
  disk: number
  memory: number
}

/** The figure at the end of each multiple, and its peak. @param events how many events a multiple has */
export function byMultiple(looks: readonly Look[], figure: 'disk' | 'memory', events: number, multiples: number) {
  const endOf = (multiple: number): number => {
    const index = looks.findIndex(({ position }) => position >= multiple * events)
    return index === -1 ? looks.length - 1 : index
  }
  return Array.from({ length: multiples }, (_, index) => {
    const values = looks.slice(endOf(index), endOf(index + 1) + 1).map((look) => look[figure])
    return { after: values.at(-1)!, peak: Math.max(...values) }
  })
}

/** Events per second during cuts and between them. The time between two looks that differ counts for neither. */
export function ratesOf(looks: readonly Look[]): Record<'during' | 'between', { perSecond: number; seconds: number }> {
  const rateOf = (isCutting: boolean) => {
    let [events, ms] = [0, 0]
    for (const [index, to] of looks.slice(1).entries()) {
      const from = looks[index]!
      if (from.isCutting !== isCutting || to.isCutting !== isCutting || (!isCutting && from.cut !== to.cut)) continue
      events += to.position - from.position
      ms += to.ms - from.ms
    }
    return { perSecond: (events * 1000) / ms, seconds: ms / 1000 }
  }
  return { during: rateOf(true), between: rateOf(false) }
}
