/** Finds a queue's jobs by a text. The address has the text, so a reload searches again. */
import { useEffect, useState } from 'preact/hooks'
import type { FoundPage } from '../../../services/queues/view.ts'
import { type ApiError, call } from '../api.ts'
import { param, setParams } from '../route.ts'
import { capitalised, number, t } from '../words.ts'
import { useFollowed } from './following.ts'
import { JobTable } from './job-table.tsx'
import type { SeenQueue } from './list.ts'

/** The search pauses after this many further jobs. */
const STEP = 25
const MOST_FOUND = 1000

/** Choosing a state ends a search, and so empties the box. */
export function SearchBox({ state, onSearch }: { state: string | null; onSearch(): void }) {
  const current = param('search')
  const [typed, setTyped] = useState(current)
  useEffect(() => setTyped(current), [current, state])
  const submit = (event: SubmitEvent): void => {
    event.preventDefault()
    setParams({ search: typed.trim(), ...(typed.trim() !== '' && { state: '' }) })
    onSearch()
  }
  const type = (text: string): void => {
    setTyped(text)
    if (text === '') setParams({ search: '' })
  }
  const label = t('A word in a payload or error', 'Palavra no payload ou no erro')
  return (
    <form class="row queue-search" onSubmit={submit}>
      <input
        type="search"
        value={typed}
        maxLength={200}
        aria-label={label}
        placeholder={label}
        onInput={(event) => type(event.currentTarget.value)}
      />
      <button type="submit">{t('Search', 'Buscar')}</button>
    </form>
  )
}

export function Found({ queue, text, chosen }: { queue: SeenQueue; text: string; chosen: number | null }) {
  const [{ jobs, next, searched }, setFound] = useState<FoundPage>({ jobs: [], next: null, searched: 0 })
  const [wanted, setWanted] = useState(STEP)
  const [problem, setProblem] = useState<ApiError | null>(null)
  const rows = useFollowed(queue, jobs, chosen)
  const isComplete = searched === 1
  const isRunning = !isComplete && problem === null && jobs.length < wanted
  useEffect(() => {
    if (!isRunning) return
    let isCurrent = true
    const known = new Set(jobs.map(({ n }) => n))
    call<FoundPage>('queue:search', { queue: queue.queue, text, before: next }).then(
      (page) => isCurrent && setFound({ ...page, jobs: [...jobs, ...page.jobs.filter(({ n }) => !known.has(n))] }),
      (error: ApiError) => isCurrent && setProblem(error),
    )
    return () => {
      isCurrent = false
    }
  }, [isRunning, next])
  const toggle = (): void => {
    setProblem(null)
    setWanted(isRunning ? 0 : jobs.length + STEP)
  }
  const title = t(`Jobs with “${text}”`, `Tarefas com “${text}”`)
  const share = `${Math.floor(100 * searched)} %`
  return (
    <section class="queue-jobs" aria-label={title}>
      <h2>{title}</h2>
      <div class="row queue-actions">
        <output aria-busy={isRunning}>
          {t(
            `${number(rows.length)} found, ${share} searched.`,
            `Encontradas: ${number(rows.length)}. Busca em ${share}.`,
          )}
          {jobs.length >= MOST_FOUND && t(' Use a longer text.', ' Use um texto mais longo.')}
        </output>
        {!isComplete && (isRunning || jobs.length < MOST_FOUND) && (
          <button type="button" onClick={toggle}>
            {isRunning ? t('Stop', 'Parar') : t('Search further', 'Buscar mais')}
          </button>
        )}
        {isRunning && <progress value={searched} aria-label={t('Search', 'Busca')} />}
      </div>
      {problem !== null && (
        <p class="notice warn" role="status">
          {capitalised(problem.message)}
        </p>
      )}
      {rows.length > 0 && <JobTable queue={queue.queue} rows={rows} chosen={chosen} />}
      <p class="faint">
        {t(
          'The search covers open and finished jobs. Of a payload above 256 KiB, it sees the first 200 characters.',
          'A busca cobre tarefas abertas e encerradas. De um payload acima de 256 KiB, ela vê os primeiros 200 caracteres.',
        )}
      </p>
    </section>
  )
}
