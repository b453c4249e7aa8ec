/** Logs which feature level is in force, and what the next one waits for, whenever that changes. */
import { isDeepStrictEqual } from 'node:util'
import { everySecond } from '../platform/base/every-second.ts'
import type { Logger } from '../platform/logger/logger.ts'
import type { RulesStatus } from '../protocol/levels.ts'
import type { Engine } from './engine.ts'

/** @returns a function that stops it */
export function logLevels(logger: Logger, engine: Engine): () => void {
  let told: RulesStatus | undefined
  const stop = everySecond(() => {
    const { rules } = engine.status()
    if (rules === undefined || isDeepStrictEqual(rules, told)) return
    told = rules
    const isHeldUp = rules.older.length + rules.holding.length + rules.away.length > 0
    logger.tell(isHeldUp ? 'warn' : 'info', 'level of rules', { rules })
    if (rules.level === rules.knows) stop()
  })
  return stop
}
