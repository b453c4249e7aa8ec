/** The dead jobs of a queue, grouped by their errors. An action names exactly the jobs that its question counts. */
import { useRef } from 'preact/hooks'
import type { DeadGroup, DeadPage } from '../../../services/queues/view.ts'
import { call } from '../api.ts'
import { type Answer, type Reading, Status, useReading } from '../reading.tsx'
import { linkWithin } from '../route.ts'
import { number, t } from '../words.ts'
import { type Action, useActions } from './actions.tsx'
import type { SeenQueue } from './list.ts'

const MOST_PAGES = 200
const MOST_SHOWN = 20
/** While jobs keep dying, the page rests this many times as long as it has counted. */
const REST = 4

type Group = Omit<DeadGroup, 'jobs'> & { count: number; parts: { jobs: number[]; dead_since: number }[] }
type Groups = Answer & { groups: Group[]; isComplete: boolean }

async function readGroups(queue: string): Promise<Groups> {
  const groups = new Map<string, Group>()
  let after: number | null = 0
  let stale = false
  for (let pages = 0; after !== null && pages < MOST_PAGES; pages++) {
    const page: Answer & DeadPage = await call('queue:dead', { queue, after })
    for (const { jobs, ...named } of page.groups) {
      const group = groups.get(named.group) ?? { ...named, count: 0, parts: [] }
      group.count += jobs.length
      group.parts.push({ jobs, dead_since: page.dead_since })
      groups.set(named.group, group)
    }
    stale ||= page.stale === true
    after = page.next
  }
  return { stale, groups: [...groups.values()].sort((a, b) => b.count - a.count), isComplete: after === null }
}

/** Counting costs a server reads of its files, so the page counts again only after a change. */
function useGroups({ queue, dead, failed, dropped }: SeenQueue): Reading<Groups> {
  const counts = useRef('')
  counts.current = String([dead, failed, dropped])
  const last = useRef<{ seen: string; restUntil: number; value: Groups } | null>(null)
  return useReading(async () => {
    const [known, seen, began] = [last.current, counts.current, performance.now()]
    if (known !== null && ((known.seen === seen && !known.value.stale) || began < known.restUntil)) return known.value
    const value = await readGroups(queue)
    last.current = { seen, restUntil: began + (1 + REST) * (performance.now() - began), value }
    return value
  }, [])
}

function actionsOf(queue: string, { pattern, count, parts }: Group): Action[] {
  const jobs = `${number(count)} ${t('job', 'tarefa')}${count === 1 ? '' : 's'}`
  const actionOf = (service: string, verb: string, success: string, effect: string): Action => ({
    label: `${verb} ${jobs}`,
    service,
    params: service === 'queue.retry' ? { queue, skip_final: true } : { queue },
    parts,
    success,
    question: { title: `${verb} ${jobs}?`, text: `${t('The error is', 'O erro é')} “${pattern}”. ${effect}` },
  })
  return [
    actionOf(
      'queue.retry',
      t('Retry', 'Repetir'),
      t(`A new start for ${jobs}.`, `Um novo começo para ${jobs}.`),
      t('Each job runs again, with all its attempts.', 'Cada tarefa roda de novo, com todas as tentativas.'),
    ),
    actionOf(
      'queue.drop',
      t('Drop', 'Descartar'),
      t(`Dropped: ${jobs}.`, `Descarte feito: ${jobs}.`),
      t('A dropped job cannot be retried.', 'Uma tarefa descartada não pode ser repetida.'),
    ),
  ]
}

export function DeadGroups({ queue }: { queue: SeenQueue }) {
  const reading = useGroups(queue)
  const { buttonOf, report } = useActions()
  const { groups = [], isComplete = true } = reading.value ?? {}
  const title = t('Dead jobs by error', 'Tarefas mortas por erro')
  return (
    <section class="queue-dead" aria-label={title}>
      {groups.length > 0 && <h2>{title}</h2>}
      <Status of={reading} />
      {report}
      <ul>
        {groups.slice(0, MOST_SHOWN).map((group) => (
          <li key={group.group} class="row">
            <strong class="bad">{number(group.count)}</strong>
            <Cause queue={queue.queue} group={group} />
            <div class="row">{actionsOf(queue.queue, group).map(buttonOf)}</div>
          </li>
        ))}
      </ul>
      {(groups.length > MOST_SHOWN || !isComplete) && (
        <p class="faint">
          {t(
            'There are further dead jobs. This command counts all:',
            'Há mais tarefas mortas. Este comando conta todas:',
          )}{' '}
          <code>compasso queue dead</code>
        </p>
      )}
    </section>
  )
}

function Cause({ queue, group: { pattern, error, parts } }: { queue: string; group: Group }) {
  const n = parts[0]!.jobs[0]!
  return (
    <p>
      <code>{pattern}</code>
      <small class="faint">
        {t('such as', 'como a')} <a href={linkWithin('queues', queue, n)}>{t(`job ${n}`, `tarefa ${n}`)}</a>
        {error !== pattern && `: ${error}`}
      </small>
    </p>
  )
}
