/** Lets surveys and switches take turns: a switch replaces the files that a survey reads. */

export type Mutex = {
  /** Runs a survey after those before it, and not during a switch. */
  survey<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T>
  /** Runs a switch before all surveys that wait. If it is urgent, the one that is running begins again afterwards. */
  switch(isUrgent: boolean, work: () => Promise<void>): Promise<void>
  /** Resolves when the switch that has begun, if any, has ended. */
  afterSwitch(): Promise<unknown>
}

export function createMutex(): Mutex {
  let surveys: Promise<unknown> = Promise.resolve()
  let running: { interrupt: AbortController; ended: Promise<unknown> } | null = null
  let switching: Promise<unknown> | null = null
  const ignore = (): void => {}

  async function survey<T>(work: (interrupted: AbortSignal) => Promise<T>): Promise<T> {
    for (;;) {
      while (switching !== null) await switching
      const interrupt = new AbortController()
      const result = work(interrupt.signal)
      running = { interrupt, ended: result.catch(ignore) }
      try {
        return await result
      } catch (error) {
        if (!interrupt.signal.aborted) throw error
      } finally {
        running = null
      }
    }
  }
  return {
    survey(work) {
      const result = surveys.then(() => survey(work))
      surveys = result.catch(ignore)
      return result
    },
    afterSwitch: async () => switching,
    switch(isUrgent, work) {
      if (isUrgent) running?.interrupt.abort()
      const result = (running?.ended ?? Promise.resolve()).then(work).finally(() => {
        switching = null
      })
      switching = result.catch(ignore)
      return result
    },
  }
}
