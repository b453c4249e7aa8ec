/** Reads the queues for the history and for all browsers together. */

import type { Client } from '../../client/client.ts'
import { shared } from '../../platform/base/shared.ts'
import { OF_QUEUES, type Row } from '../../protocol/display/troubles.ts'
import type { QueuePage } from '../../services/queues/reads/reads.ts'
import { byNeed, type JudgedQueue } from '../../services/queues/troubles/list.ts'

const DEADLINE_MS = 8000
/** Browsers get a reading for so long for each of its queues, so its cost per second is the same for any number. */
const FRESH_MS_PER_QUEUE = 2
/** A longer list takes a while to read, so a browser gets the last one meanwhile. */
const AWAITED_QUEUES = 1000

/** `queues` has those in trouble first, and the idle ones last. */
export type Reading = { at: number; queues: JudgedQueue[]; stale: boolean }

export type Survey = {
  readOne(name: string): Promise<Reading>
  readAll(): Promise<Reading>
  recent(): Promise<Reading>
}

const isIdle = ({ waiting, leased, delayed, workers }: JudgedQueue): number =>
  Number(waiting + leased + delayed + workers.length === 0)

export function createSurvey(client: Pick<Client, 'call'>): Survey {
  let last: Reading | undefined
  let troubled = new Map<string, JudgedQueue>()

  /** The servers begin to watch a trouble at different times, above all after a restart. */
  const keepOnsets = (view: JudgedQueue): JudgedQueue => {
    for (const trouble of view.troubles) {
      if (!(OF_QUEUES[trouble.kind] as Row | undefined)?.isWatched) continue
      const { since } =
        troubled.get(view.queue)?.troubles.find(({ kind, job }) => kind === trouble.kind && job === trouble.job) ?? {}
      if (since !== undefined) trouble.since = Math.min(since, trouble.since ?? since)
    }
    return view
  }
  const read = async (queue?: string): Promise<Reading> => {
    const reading: Reading = { at: Date.now(), queues: [], stale: false }
    let after: string | null = null
    do {
      const fields: object = { after, queue, details: true }
      const page: QueuePage & { stale?: boolean } = await client.call('queues', fields, { deadlineMs: DEADLINE_MS })
      reading.stale ||= page.stale === true
      for (const view of page.queues) reading.queues.push(keepOnsets(view as JudgedQueue))
      after = page.next
    } while (after !== null)
    return reading
  }
  const readAll = shared(async () => {
    last = await read().catch((error: Error) => {
      if (last !== undefined) last.stale = true
      throw error
    })
    last.queues.sort((a, b) => byNeed(a, b) || isIdle(a) - isIdle(b))
    if (!last.stale)
      troubled = new Map(last.queues.filter((view) => view.troubles.length > 0).map((view) => [view.queue, view]))
    return last
  })
  return {
    readOne: read,
    readAll,
    async recent() {
      if (last === undefined) return readAll()
      if (Math.abs(Date.now() - last.at) < FRESH_MS_PER_QUEUE * last.queues.length) return last
      if (last.queues.length <= AWAITED_QUEUES) return readAll()
      readAll().catch(() => {})
      return last
    },
  }
}
