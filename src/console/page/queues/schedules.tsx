/** The schedules of one queue's channel, or all of them, with their next times. */

import { useState } from 'preact/hooks'
import { diagnoseSchedule } from '../../../protocol/display/diagnosis.ts'
import { shellOption } from '../../../protocol/display/shell.ts'
import type { ScheduleView } from '../../../services/queues/schedules/list.ts'
import { call } from '../api.ts'
import { nameOf, Remedy } from '../diagnosis.tsx'
import { Search } from '../parts.tsx'
import { linkToQueue, shownName } from '../queue-names.ts'
import { type Answer, Status, useReading } from '../reading.tsx'
import { linkTo } from '../route.ts'
import { Table } from '../table.tsx'
import { ageOf, t, timeOf } from '../words.ts'
import { readQueuesOf, type SeenQueue } from './list.ts'
import { Pager, useRetreat } from './pager.tsx'
import { periodOf } from './words.ts'

const PAGE = 10
/** The length of a name. */
const LONGEST_SEARCH = 64
const PREVIEW_LENGTH = 200

type Schedule = ScheduleView & { payload: string }

const idOf = ({ schedule, channel }: Schedule): string => `${schedule}\n${channel}`

export function Schedules({ queue: only }: { queue?: SeenQueue }) {
  const channel = only?.channel
  const [{ search, trail }, setPlace] = useState({ search: '', trail: [] as string[] })
  /** The section stays once there has been a schedule, so that the search does not vanish under the keys. */
  const [isUsed, setUsed] = useState(false)
  const after = trail.at(-1)
  const reading = useReading(async () => {
    const params = { channel, after, search: search.trim().slice(0, LONGEST_SEARCH) || undefined, limit: PAGE }
    const page = await call<Answer & { schedules?: Schedule[]; next: string | null }>('schedules', params)
    if (page.schedules?.length) setUsed(true)
    return { ...page, queues: await readQueuesOf(only ? [] : (page.schedules ?? []).map((one) => one.channel)) }
  }, [after, search])
  const { schedules = [], next = null } = reading.value ?? {}
  const turn = (changed: string[]): void => setPlace({ search, trail: changed })
  useRetreat(reading.value && { rows: schedules.length, next }, trail, turn)
  if (!isUsed) return null
  const queueOf = (one: Schedule): string | undefined => only?.queue ?? reading.value?.queues.get(one.channel)
  const targetOf = (one: Schedule) => {
    const queue = queueOf(one)
    if (queue !== undefined) return <a href={linkToQueue(queue)}>{shownName(queue)}</a>
    return <span class="warn">{t(`#${shownName(one.channel)} has none`, `#${shownName(one.channel)} não tem`)}</span>
  }
  const lastOf = (one: Schedule) => {
    const [queue, time] = [queueOf(one), one.last === null ? '–' : timeOf(one.last)]
    return queue === undefined || one.job === null ? time : <a href={linkTo('queues', queue, one.job)}>{time}</a>
  }
  const labelOf = (one: Schedule): string =>
    schedules.some((other) => other !== one && other.schedule === one.schedule)
      ? `${one.schedule} (${shownName(queueOf(one) ?? one.channel)})`
      : one.schedule
  const title = t('Schedules', 'Agendamentos')
  return (
    <section class="queue-schedules" aria-label={title}>
      <div class="row">
        <h2>{title}</h2>
        <Search
          label={t('Find a schedule', 'Buscar agendamento')}
          value={search}
          onInput={(typed) => setPlace({ search: typed, trail: [] })}
        />
      </div>
      <Status of={reading} />
      {schedules.length > 0 && (
        <Table
          look="queue-table"
          items={schedules}
          keyOf={idOf}
          name={{ title: t('schedule', 'agendamento'), show: ({ schedule }) => schedule }}
          numbers={[]}
          texts={[
            { title: t('queue', 'fila'), show: targetOf },
            { title: t('times', 'horários'), show: timesOf },
            { title: t('next, in your time', 'próximo, no seu horário'), show: nextOf },
            { title: t('last', 'último'), show: lastOf },
            { title: 'payload', show: ({ payload }) => <code>{payload.slice(0, PREVIEW_LENGTH)}</code> },
          ]}
        />
      )}
      {schedules.map((one) => {
        if (one.problem === undefined) return null
        const diagnosis = diagnoseSchedule(one, one.problem, shellOption('--channel', one.channel))
        return (
          <p key={idOf(one)} class="warn">
            {labelOf(one)}: {nameOf(diagnosis)} <Remedy of={diagnosis} />
          </p>
        )
      })}
      {reading.value !== null && schedules.length === 0 && <p class="lead">{t('None here.', 'Nenhum aqui.')}</p>}
      <Pager trail={trail} next={next} onChange={turn} />
    </section>
  )
}

function timesOf({ cron, timezone, every_ms: everyMs }: Schedule) {
  if (cron === undefined) return `${t('every', 'a cada')} ${periodOf(everyMs!)}`
  return (
    <>
      <code>{cron}</code> <span class="faint">{timezone}</span>
    </>
  )
}

function nextOf({ paused, next, problem }: Schedule) {
  if (paused) return <span class="warn">{t('paused', 'pausado')}</span>
  if (next === null) return '–'
  if (problem !== undefined && next < Date.now()) return <span class="warn">{timeOf(next)}</span>
  return (
    <>
      {timeOf(next)} <span class="faint">{`${t('in', 'em')}\u00a0${ageOf(Math.max(0, next - Date.now()))}`}</span>
    </>
  )
}
