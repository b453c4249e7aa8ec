/** Keeps a log short under load: a few things of one kind are logged in each second, and the others are counted. */

const SHOWN_A_SECOND = 5

/**
 * @param onMore called after a second that had too many, with the number of those that were not shown
 * @returns a function that counts some things (one by default) at a time in ms, and says how many of them to log
 */
export function createFew(onMore: (more: number) => void): (time: number, things?: number) => number {
  let second = 0
  let counted = 0
  let timer: NodeJS.Timeout | undefined
  const sumUp = (): void => {
    clearTimeout(timer)
    if (counted > SHOWN_A_SECOND) onMore(counted - SHOWN_A_SECOND)
    counted = 0
  }
  return (time, things = 1) => {
    const current = Math.floor(time / 1000)
    if (current !== second) sumUp()
    second = current
    const room = SHOWN_A_SECOND - counted
    counted += things
    // The last second of a burst is summed up too.
    if (room >= 0 && things > room) timer = setTimeout(sumUp, 1000).unref()
    return Math.max(0, Math.min(things, room))
  }
}
