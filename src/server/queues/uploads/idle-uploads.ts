/**
 * An upload stores a large value in pieces, and stays open until its sender commits it. This background task ends the
 * uploads that get no more pieces, as when the sender has died, so that a compaction can remove their pieces (H3). Each
 * server measures the time itself, so no wall clock matters.
 */
import { LIMITS } from '../../../protocol/limits.ts'
import type { Upload } from '../../../services/queues/types.ts'
import { endUpload } from '../../../services/queues/uploads/services.ts'
import type { QueueHost } from '../loader.ts'

/** An upload is idle after this many checks without a new piece. A pause of the process counts as one. */
const CHECKS = 10

export type IdleUploads = { stepDone(): void; stop(): void }

export function watchIdleUploads({ state, canWrite, ask }: QueueHost): IdleUploads {
  const seen = new WeakMap<Upload, { stored: number; checks: number }>()
  let timer: NodeJS.Timeout | undefined
  const stop = (): void => {
    clearInterval(timer)
    timer = undefined
  }
  const check = (): void => {
    const { open } = state.queues.uploads
    if (open.size === 0) stop()
    for (const upload of canWrite() ? open.values() : []) {
      const last = seen.get(upload)
      if (last?.stored !== upload.stored) seen.set(upload, { stored: upload.stored, checks: 0 })
      // After a failure, the next check asks again.
      else if (++last.checks >= CHECKS) ask(endUpload.name, { upload: upload.upload }).catch(() => {})
    }
  }
  return {
    stepDone() {
      if (state.queues.uploads.open.size > 0) timer ??= setInterval(check, LIMITS.large.idleMs / CHECKS).unref()
    },
    stop,
  }
}
