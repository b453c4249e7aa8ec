/** An operator closes the connections of all programs, also by ids that are out of date (D21). */
import { setTimeout as sleep } from 'node:timers/promises'
import { closeById, inspect } from '../inspection.ts'
import { fail } from '../ledger/records.ts'
import type { Program } from '../stage.ts'

const REST_MS = 2000

export const operator: Program = async (stage) => {
  const { cluster, random, ledger } = stage
  const [queue] = await stage.declare({ name: 'invoices', deadTo: ['unpaid'] }, { name: 'unpaid' })
  stage.serve({}, async (channel) => {
    await channel.amqp.prefetch(3)
    await channel.get(queue)
    await channel.consume(queue, { isHung: true }, () => {})
  })
  stage.serve({}, (channel) => channel.work(queue, random.pick([0, 20]), () => random.pick(['ack', 'ack', 'reject'])))
  stage.repeat({ pauseMs: 100 }, (channel) => channel.publish([queue]))
  const closed: string[] = []
  const timer = setInterval(
    async () => {
      if (!stage.isBusy) return clearInterval(timer)
      const listener = random.pick(cluster.listeners)
      const ids = (await inspect(listener)).connections?.items.map(({ id }) => id) ?? []
      const id = random.pick(random.chance(0.3) ? closed : ids)
      if (id === undefined || !stage.isBusy || (await closeById(listener, id)) !== 200) return
      if (closed.includes(id)) fail('wrong', `the id ${id} has closed two connections`)
      closed.push(id)
      ledger.count('operator closes a connection')
    },
    random.pick([200, 1000]),
  )
  // At rest, the report must be the ledger's, and closing the holder must make its messages ready.
  stage.epilogues.unshift(async () => {
    await sleep(REST_MS)
    let id = ''
    const held = (): number => queue.jobs.size - queue.ready.length
    await stage.client({ stays: true }, async (channel) => {
      if (id !== '') return
      for (let left = 5; left > 0; left--) channel.publish([queue])
      await channel.consume(queue, { isHung: true }, () => {})
      await sleep(REST_MS)
      const [row] = (await inspect(cluster.active!, { native: 'invoices' })).consumers!.items
      if (row?.unacked !== held() || !queue.jobs.has(row.oldest!.job!))
        fail('wrong', `${held()} messages are unacked, but the report has ${JSON.stringify(row)}`)
      id = row.connection.id
      await closeById(cluster.active!, id)
      await sleep(REST_MS)
      if (held() > 0) fail('wrong', `a closed connection still holds ${held()} messages`)
    })
  })
}
