/** The steps of a workflow. Each is a job of another queue, and only those on the screen are read. */
import { useState } from 'preact/hooks'
import type { FoundStep, JobHistory } from '../../../services/queues/reads/job-history.ts'
import { call } from '../api.ts'
import { shownName } from '../queue-names.ts'
import { type Answer, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { Table } from '../table.tsx'
import { number, t } from '../words.ts'
import { Pager } from './pager.tsx'
import { State } from './state.tsx'
import { isClosed } from './words.ts'

const PAGE = 10
/** The search ends when it has found this many steps. */
export const MAX_STEPS = 1000

export function Steps({ found, more }: { found: FoundStep[]; more: boolean }) {
  const [trail, setTrail] = useState<number[]>([])
  const first = trail.at(-1) ?? 0
  const rest =
    found.length < MAX_STEPS
      ? t('Looking for steps…', 'Procurando etapas…')
      : t('Further steps are not listed.', 'As demais etapas não são listadas.')
  const linkOf = ({ queue, n, name }: FoundStep) => <a href={linkTo('queues', queue, n)}>{name || n}</a>
  return (
    <div class="queue-steps">
      {found.length > 0 && (
        <>
          <h3>
            {t('Steps', 'Etapas')} <span class="faint">{number(found.length)}</span>
          </h3>
          <Table
            items={found.slice(first, first + PAGE)}
            keyOf={({ n }) => n}
            name={{ title: t('step', 'etapa'), show: linkOf }}
            numbers={[]}
            texts={[
              { title: t('queue', 'fila'), show: ({ queue }) => shownName(queue) },
              { title: t('state', 'estado'), show: (step) => <StepState {...step} /> },
            ]}
          />
          <Pager trail={trail} next={first + PAGE < found.length ? first + PAGE : null} onChange={setTrail} />
        </>
      )}
      {more && <p class="faint">{rest}</p>}
    </div>
  )
}

function StepState({ queue, n }: FoundStep) {
  const { value, problem } = useReading<Answer & JobHistory>(() => call('queue.job', { queue, n }), [], isClosed)
  if (problem !== null) return <span class="warn">{problem.message}</span>
  return value === null ? <span class="faint">…</span> : <State job={value} />
}
