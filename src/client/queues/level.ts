/** Finds out whether the cluster's rules have the level with many jobs in one `enqueue`, and with stacks. */
import type { Data } from '../../protocol/envelope.ts'

/** A cluster without that level is asked again after this time, because it may have been upgraded. */
const ASK_AGAIN_MS = 60_000

export type Ask = (service: string, fields: Data) => Promise<Data>

export type LevelCheck = {
  /** A level never falls. */
  readonly isReached: boolean
  /** Asks the cluster, unless it has answered lately. @returns the question that is under way, if one is */
  refresh(): Promise<void> | null
}

export function createLevelCheck(ask: Ask): LevelCheck {
  let askedAt = Number.NEGATIVE_INFINITY
  let asking: Promise<void> | null = null
  const askCluster = async (): Promise<void> => {
    askedAt = performance.now()
    const reply = await ask('queues', { details: true, limit: 1 }).catch(() => null)
    check.isReached = reply?.stacks === true
    asking = null
  }
  const check = {
    isReached: false,
    refresh(): Promise<void> | null {
      if (!check.isReached && performance.now() - askedAt > ASK_AGAIN_MS) asking ??= askCluster()
      return asking
    },
  }
  return check
}
