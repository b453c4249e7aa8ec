/** Gives a server a defect: its builds keep erased lines. NODE_OPTIONS loads this module into each of its threads. */
import { isMainThread } from 'node:worker_threads'

if (!isMainThread) {
  const { LineFilter } = await import('../../../src/store/compaction/filter.ts')
  const { verdictOf } = LineFilter.prototype
  LineFilter.prototype.verdictOf = function (...args) {
    const verdict = verdictOf.apply(this, args)
    const isErased = typeof verdict === 'object'
    return isErased ? 'stays' : verdict
  }
}
