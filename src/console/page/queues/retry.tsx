/** The button that gives jobs a new start, and what came of it. */
import { useRef, useState } from 'preact/hooks'
import { call, newId } from '../api.ts'
import { POLL_MS } from '../reading.tsx'
import { capitalised, list, t } from '../words.ts'

export function Retry({ queue, jobs, label }: { queue: string; jobs: number[]; label: string }) {
  const [outcome, setOutcome] = useState<number[] | Error | null>(null)
  const [isAsking, setAsking] = useState(false)
  const output = useRef<HTMLOutputElement>(null)
  const retry = async (): Promise<void> => {
    // The button goes away, and would take the focus with it.
    output.current!.focus()
    setOutcome(null)
    setAsking(true)
    try {
      await call('queue.retry', { queue, jobs }, newId())
      setOutcome(jobs)
      // The page still shows the jobs as they were, and a second retry could take them from a worker.
      await new Promise((resolve) => setTimeout(resolve, 2 * POLL_MS))
    } catch (error) {
      setOutcome(error as Error)
    }
    setAsking(false)
  }
  return (
    <>
      {jobs.length > 0 && (
        <button type="button" class="primary" disabled={isAsking} onClick={retry}>
          {label}
        </button>
      )}
      <output ref={output} tabIndex={-1} class={outcome instanceof Error ? 'bad' : 'good'}>
        {outcome instanceof Error
          ? capitalised(outcome.message)
          : outcome !== null && t(`A new start for ${list(outcome)}.`, `Um novo começo para ${list(outcome)}.`)}
      </output>
    </>
  )
}
