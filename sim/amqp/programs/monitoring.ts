/** A monitor asks the management API all the time (D20). At rest, each listener's answers must be the ledger's. */
import { setTimeout as sleep } from 'node:timers/promises'
import { fail, type QueueRecord } from '../ledger/records.ts'
import { askManagement } from '../management.ts'
import type { Program, Stage } from '../stage.ts'

const PATHS = ['queues', 'overview', 'vhosts', 'aliveness-test/%2F', 'queues/%2F/watched']
const REST_MS = 2000

export const monitoring: Program = async (stage) => {
  const { cluster, random } = stage
  const queues = await stage.declare({ name: 'watched' }, { name: 'abandoned', expires: 3000 })
  const [watched] = queues
  stage.serve({}, async (channel) => {
    await channel.amqp.prefetch(1)
    await channel.work(watched, random.pick([0, 50]))
  })
  stage.repeat({ pauseMs: 200 }, (channel) => channel.publish([watched]))
  // The run demands that `abandoned` expires nevertheless.
  const timer = setInterval(async () => {
    for (const path of ['queues/%2F/abandoned', random.pick(PATHS)]) {
      const { status, text } = await askManagement(random.pick(cluster.listeners), `/api/${path}`, loginOf(stage))
      if (![0, 200, 404, 503].includes(status)) fail('wrong', `${path} gets ${status} ${text}`)
    }
  }, 500)
  stage.epilogues.unshift(async () => {
    clearInterval(timer)
    await sleep(REST_MS)
    await stage.client({ stays: true }, async (channel) => {
      for (let left = random.pick([1, 7, 50]); left > 0; left--) channel.publish([watched])
      await channel.amqp.prefetch(random.pick([1, 3]))
      await channel.consume(watched, { isHung: true }, () => {})
      await sleep(REST_MS)
      await compare(stage, watched)
    })
  })
}

const loginOf = ({ cluster: { amqpDefaults: given } }: Stage): string =>
  `${given.user ?? 'guest'}:${given.password ?? 'guest'}`

async function compare(stage: Stage, { jobs, ready, consumers }: QueueRecord): Promise<void> {
  const row = {
    name: 'watched',
    messages: jobs.size,
    messages_ready: ready.length,
    messages_unacknowledged: jobs.size - ready.length,
    consumers: [...consumers].filter(({ receiver }) => receiver.isOpen).length,
  }
  for (const listener of stage.cluster.listeners)
    for (const path of ['/api/queues', '/api/queues/%2F/watched']) {
      const { text } = await askManagement(listener, `${path}?columns=${Object.keys(row)}`, loginOf(stage))
      if (!text.includes(JSON.stringify(row))) fail('wrong', `${path} gives ${text}, not ${JSON.stringify(row)}`)
    }
}
