/** The handler that runs first in plain queues, and then as a workflow. */

/** Users start `orders`, whose steps are in `parts` and `effects`. A part is a parent too. */
export const [ORDERS, PARTS, EFFECTS] = ['orders', 'parts', 'effects'] as const
export const SIGNAL = 'approval'

/** A `card` is a step with a fallback. An `approval` is a wait, and then a step that pays for its signal. */
export type Operation = 'effect' | 'card' | 'part' | 'approval' | 'sleep'

export type Parent = {
  payload: Operation[]
  step(name: string, queue: string, payload: unknown): Promise<unknown>
  sleep(name: string, ms: number): Promise<unknown>
  waitFor(name: string): Promise<unknown>
}

/** @returns the values of its signals */
export async function tellStory(job: Parent): Promise<unknown[]> {
  const approvals: unknown[] = []
  for (const [at, operation] of job.payload.entries()) {
    if (operation === 'effect') await job.step(`effect ${at}`, EFFECTS, null)
    else if (operation === 'part') await job.step(`part ${at}`, PARTS, ['card', 'sleep', 'effect'])
    else if (operation === 'sleep') await job.sleep('nap', 400)
    else if (operation === 'card')
      await job.step(`first card ${at}`, EFFECTS, null).catch((error) => {
        if (error.code !== 'job_dead') throw error
        return job.step(`second card ${at}`, EFFECTS, null)
      })
    else {
      approvals.push(await job.waitFor(SIGNAL))
      await job.step(`pay ${at}`, EFFECTS, null)
    }
  }
  return approvals
}
