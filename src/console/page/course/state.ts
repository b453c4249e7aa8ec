/** The Lab's state, as the console last reported it. */
import { signal } from '@preact/signals'
import type { LabState } from '../../../protocol/console/lab.ts'
import { type ApiError, request } from '../api.ts'
import { connection } from '../live.ts'
import { usePoll } from '../poll.ts'
import { route } from '../route.ts'

const WATCHING_MS = 300
const ELSEWHERE_MS = 1000

/** Null while the console does not answer, and if it has no Lab. */
export const lab = signal<LabState | null>(null)
export const isOff = signal(false)
/** Why the last order was refused. */
export const refusal = signal<string | null>(null)

let ordersDone = 0

/** Sends an order to a route under `/lab`. Never rejects. */
export async function order(path: string, body: object = {}): Promise<void> {
  try {
    lab.value = await request<LabState>(`/lab/${path}`, body)
    refusal.value = null
  } catch (error) {
    refusal.value = (error as ApiError).message
  }
  ordersDone++
}

async function refresh(): Promise<void> {
  if (isOff.value) return
  const before = ordersDone
  try {
    const state = await request<LabState>('/lab')
    // If an order was answered meanwhile, this state may be older than its answer.
    if (before === ordersDone && JSON.stringify(state) !== JSON.stringify(lab.value)) lab.value = state
  } catch (error) {
    lab.value = null
    isOff.value = (error as ApiError).code === 'http_404'
  }
}

// The cluster may come back with other settings.
connection.subscribe((state) => {
  if (state === 'lost') isOff.value = false
})

/** Keeps the state current. One component that is always there calls this. */
export function useLabUpdates(): void {
  const pauseMs = route.value[0] === 'lab' ? WATCHING_MS : ELSEWHERE_MS
  usePoll(pauseMs, refresh, [pauseMs])
}
