/** What a server with an empty disk starts with. */
import { EMPTY_CHECKPOINT, type RecoveryInput } from '../../src/core/restart/recovery.ts'
import { createWindow } from '../../src/core/writes/window.ts'
import type { Application } from '../../src/protocol/service.ts'

export function emptyFound(app: Application, windowPositions: number): RecoveryInput {
  const window = createWindow(windowPositions)
  return { checkpoint: EMPTY_CHECKPOINT, state: app.create(), window, tails: new Map(), journal: [] }
}
