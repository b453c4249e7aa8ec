/** The newest log lines of the processes, newest first. */
import { useState } from 'preact/hooks'
import type { LogLine, Sentence } from '../../../protocol/console/summary.ts'
import { request } from '../api.ts'
import { usePoll } from '../poll.ts'
import { capitalised, processNamed, t } from '../words.ts'

const POLL_MS = 2000

type LogRow = Sentence & Pick<LogLine, 'time' | 'process'>

export function Log({ processes }: { processes: string[] }) {
  const [filter, setFilter] = useState({ process: '', level: 'info', text: '' })
  const [isPaused, setPaused] = useState(false)
  const [lines, setLines] = useState<LogRow[] | null>(null)
  const [problem, setProblem] = useState('')
  usePoll(
    POLL_MS,
    async (signal) => {
      if (isPaused) return
      const query = new URLSearchParams(Object.entries(filter).filter(([, value]) => value !== ''))
      const answer = await request<{ lines: LogLine[]; unread?: string[] }>(`/logs?${query}`).catch(
        (error: Error) => error,
      )
      if (signal.aborted) return
      setProblem(answer instanceof Error ? answer.message : describeUnread(answer.unread))
      if (!(answer instanceof Error)) setLines(answer.lines.flatMap(rowsOf).reverse())
    },
    [filter, isPaused],
  )
  const field = (name: keyof typeof filter) => ({
    value: filter[name],
    onInput({ currentTarget: { value } }: { currentTarget: { value: string } }) {
      setFilter((before) => ({ ...before, [name]: value }))
      setPaused(false)
    },
  })
  return (
    <>
      <h2>{t('What the processes say', 'O que os processos dizem')}</h2>
      <div class="row">
        <select aria-label={t('Process', 'Processo')} {...field('process')}>
          <option value="">{t('all but the bots', 'todos menos os bots')}</option>
          {processes.map((name) => (
            <option key={name} value={name}>
              {processNamed(name)}
            </option>
          ))}
        </select>
        <select aria-label={t('Level', 'Nível')} {...field('level')}>
          <option value="info">{t('everything', 'tudo')}</option>
          <option value="warn">{t('warnings, errors', 'avisos, erros')}</option>
          <option value="error">{t('errors', 'erros')}</option>
        </select>
        <input
          type="search"
          maxLength={200}
          aria-label={t('Search the log', 'Buscar no log')}
          placeholder={t('Search', 'Buscar')}
          {...field('text')}
        />
        <button type="button" onClick={() => setPaused(!isPaused)}>
          {isPaused ? t('Follow', 'Acompanhar') : t('Pause', 'Pausar')}
        </button>
      </div>
      {problem && <p class="notice warn">{capitalised(problem)}</p>}
      <section
        class="log-lines card"
        tabIndex={0}
        aria-label={t('Log lines, newest first', 'Linhas do log, das mais novas às mais antigas')}
      >
        {lines?.length === 0 && (
          <p class="faint">{t('No recent line matches.', 'Nenhuma linha recente corresponde.')}</p>
        )}
        <ol lang="en">
          {lines?.map((line, index) => (
            <Line key={index} line={line} />
          ))}
        </ol>
      </section>
    </>
  )
}

const rowsOf = ({ time, process, sentences }: LogLine): LogRow[] =>
  sentences.map((sentence) => ({ ...sentence, time, process }))

function describeUnread(unread: string[] = []): string {
  const names = unread.map(processNamed).join(', ')
  return names && t(`these lines lack the log of: ${names}`, `nestas linhas falta o log de: ${names}`)
}

const TIME = new Intl.DateTimeFormat('en-GB', { timeStyle: 'medium' })

function Line({ line: { time, process, level, text } }: { line: LogRow }) {
  return (
    <li>
      <time class="faint">{TIME.format(time)}</time>
      <b>{process}</b>
      <span>
        {level !== 'info' && <b class={level === 'warn' ? 'warn' : 'bad'}>{level.toUpperCase()} </b>}
        {text}
      </span>
    </li>
  )
}
