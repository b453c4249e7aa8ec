import type { AmqpAbsence, AmqpReport } from '../../../../protocol/console/amqp.ts'
import { request } from '../../api.ts'
import { type Answer, type Reading, useReading } from '../../reading.tsx'

type Found = (AmqpReport | AmqpAbsence) & Answer

export const useReport = (query: Record<string, string>): Reading<Found> =>
  useReading(() => request<Found>(`/amqp?${new URLSearchParams(query)}`), [query])
