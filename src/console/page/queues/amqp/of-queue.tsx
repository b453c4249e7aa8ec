/** The AMQP consumers and bindings on a queue's page. It is empty for a queue that has none. */
import type { VNode } from 'preact'
import { Status } from '../../reading.tsx'
import { linkTo } from '../../route.ts'
import { useAsking } from './asking.tsx'
import { List } from './lists.tsx'
import { useReport } from './report.ts'

const LISTS = ['consumers', 'bindings'] as const

export function AmqpOfQueue({ queue }: { queue: string }): VNode {
  const reading = useReport({ lists: LISTS.join(), native: queue, limit: '5' })
  const { buttonOf, dialogue } = useAsking()
  const report = reading.value?.state === 'active' ? reading.value : null
  const shown = LISTS.filter((name) => report?.[name]?.total)
  return (
    <div class="amqp">
      {shown.length > 0 && <Status of={reading} />}
      {dialogue}
      {shown.map((name) => (
        <List key={name} name={name} report={report!} buttonOf={buttonOf} more={linkTo('amqp', name, queue)} />
      ))}
    </div>
  )
}
