/** Keeps a log short under load: a few things of one kind are logged in each second, and the others are counted. */

const SHOWN_A_SECOND = 5

/**
 * @param onMore called after a second that had too many, with the number of those that were not shown
 * @returns a function that counts a thing at a time in ms, and says whether to log it
 */
export function createFew(onMore: (more: number) => void): (time: number) => boolean {
  let second = 0
  let counted = 0
  let timer: NodeJS.Timeout | undefined
  const sumUp = (): void => {
    clearTimeout(timer)
    if (counted > SHOWN_A_SECOND) onMore(counted - SHOWN_A_SECOND)
    counted = 0
  }
  return (time) => {
    const current = Math.floor(time / 1000)
    if (current !== second) sumUp()
    second = current
    // The last second of a burst is summed up too.
    if (counted === SHOWN_A_SECOND) timer = setTimeout(sumUp, 1000).unref()
    return ++counted <= SHOWN_A_SECOND
  }
}
