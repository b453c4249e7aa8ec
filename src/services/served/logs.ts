/**
 * Declares the log `services.jsonl`, which records the names of the RPC services that users' workers offer. Its lines
 * expire only by the cluster's fallback retention policy, and name no user or channel. It still has the customary
 * fields for erasure, because a plug-in may own a log of this name instead, and that plug-in's skipped lines must be
 * erased as usual.
 */
import { CUSTOMARY, type LogDeclaration } from '../../protocol/logs.ts'

export const SERVED_LOGS: Record<string, LogDeclaration> = { services: { ...CUSTOMARY, ends: 'by fallback' } }
