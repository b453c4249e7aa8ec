/**
 * Finds out whether the cluster supports a feature. Each feature needs a certain *feature level*, a number that the
 * cluster raises when all its servers have been upgraded. The level is read from the reply to a minimal `queues`
 * request, which is repeated at most once a minute until the level is high enough.
 */
import type { Data } from '../../protocol/envelope.ts'
import { type Feature, statedLevel, supports } from '../features.ts'

/** A cluster without the feature is asked again after this time, because it may have been upgraded. */
const ASK_AGAIN_MS = 60_000

export type Ask = (service: string, fields: Data) => Promise<Data>

export type LevelCheck = {
  /** Whether the cluster is known to support the feature. Once true, it stays true, because a level never falls. */
  readonly isReached: boolean
  /** The level in the last answer, or 0. */
  readonly stated: number
  /**
   * Asks the cluster, unless the level is reached or the cluster was asked less than a minute ago.
   * @returns the request that is under way, if there is one
   */
  refresh(): Promise<void> | null
}

export function createLevelCheck(ask: Ask, feature: Feature): LevelCheck {
  let askedAt = Number.NEGATIVE_INFINITY
  let asking: Promise<void> | null = null
  const askCluster = async (): Promise<void> => {
    askedAt = performance.now()
    const reply = await ask('queues', { details: true, limit: 1 }).catch(() => null)
    check.stated = statedLevel(reply ?? {})
    check.isReached = supports(check.stated, feature)
    asking = null
  }
  const check = {
    isReached: false,
    stated: 0,
    refresh(): Promise<void> | null {
      if (!check.isReached && performance.now() - askedAt > ASK_AGAIN_MS) asking ??= askCluster()
      return asking
    },
  }
  return check
}
