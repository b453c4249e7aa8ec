/** A request from its first attempt to its answer, as its client saw it. */
export type Operation = {
  id: string
  client: string
  service: string
  data: Record<string, unknown>
  /** The ids of its batch, if it was sent in one. */
  batch?: readonly string[]
  invokedAt: number
  answeredAt: number
  /** Which run of the broker took the request and answered it; -1 if there was more than one. */
  brokerLife: number
  result: 'ok' | 'refused' | 'unknown'
  code: string | null
  /** The channels that a read saw; null for a write. */
  seen: string[] | null
}
