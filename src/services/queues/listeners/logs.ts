/**
 * Declares the log (`routes.jsonl`) that has the terms and routes of AMQP listeners. The declaration tells compaction
 * and erasure how to treat the log's lines.
 */
import { CUSTOMARY, type LogDeclaration } from '../../../protocol/logs.ts'

export const ROUTES_LOG = 'routes'

/** A line may name a channel. A plug-in may have this log instead, and its skipped lines must be erased as usual. */
export const LISTENER_LOGS: Record<string, LogDeclaration> = {
  [ROUTES_LOG]: { ...CUSTOMARY, ends: 'as ring', onlyForState: true },
}
