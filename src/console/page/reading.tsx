/** Polls the cluster for a page, and says when its answer is missing or out of date. */
import { useState } from 'preact/hooks'
import type { ApiError } from './api.ts'
import { usePoll } from './poll.ts'
import { capitalised, t } from './words.ts'

export const POLL_MS = 1500

export type Answer = { stale?: boolean }
export type Reading<Value> = { value: Value | null; problem: ApiError | null }

/**
 * Keeps the last value while reading fails, and forgets it when `inputs` change.
 * @param isFinal whether a value can no longer change
 * @param options further inputs; when these change, the last value stays until the next one comes
 */
export function useReading<Value extends Answer>(
  read: () => Promise<Value>,
  inputs: unknown[],
  isFinal?: (value: Value) => boolean,
  options: unknown[] = [],
): Reading<Value> {
  const key = JSON.stringify(inputs)
  const nothing = { key, value: null, problem: null }
  const [reading, setReading] = useState<Reading<Value> & { key: string }>(nothing)
  usePoll(
    POLL_MS,
    async (signal) => {
      const found = await read().catch((error: ApiError) => error)
      if (signal.aborted) return
      if (found instanceof Error) {
        setReading((last) => ({ ...(last.key === key ? last : nothing), problem: found }))
        return
      }
      setReading({ key, value: found, problem: null })
      return !found.stale && isFinal?.(found) ? 'done' : undefined
    },
    [key, ...options],
  )
  return reading.key === key ? reading : nothing
}

/** Says that the first answer has not come yet, that reading fails, or that the answer is stale. */
export function Status({ of: { value, problem } }: { of: Reading<Answer> }) {
  if (problem === null && value === null) return <p class="lead">{t('Reading…', 'Lendo…')}</p>
  if (problem === null && !value?.stale) return null
  return (
    <p class="notice warn" role="status">
      {value !== null && t('This may be out of date. ', 'Isto pode estar desatualizado. ')}
      {problem !== null && capitalised(problem.message)}
    </p>
  )
}
