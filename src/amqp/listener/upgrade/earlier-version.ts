/**
 * Up to release 0.5.0, a cluster followed RabbitMQ 3 unless its settings named a version. Such a cluster keeps that.
 */
import { LEVELS } from '../../../protocol/levels.ts'
import type { Term } from '../term.ts'

export async function beganWithVersion3(term: Term): Promise<boolean> {
  const { level } = await term.readFresh('listener', {})
  if ((level as number) < LEVELS.rabbitmq4) return true
  const { items } = await term.readFresh('listener:rise', { level: LEVELS.rabbitmq4 })
  return (items as unknown[]).length > 0
}
