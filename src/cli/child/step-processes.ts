/**
 * What the `compasso step` processes of a command are doing. They show it in their titles, which their worker can read
 * whatever lies between the two, and without a file or a port.
 */
import { argumentsIn } from './processes.ts'

/** A title cannot be longer than the command line that it replaces. */
export const STEP_TITLES = { adding: 'compasso step: adding', waiting: 'compasso step: waiting' } as const

const PROGRAM = /(^|\/)(compasso(\.mjs)?|cli\/main\.js)$/

type Phase = 'starting' | keyof typeof STEP_TITLES

export async function stepPhasesIn(session: number): Promise<Phase[]> {
  return (await argumentsIn(session)).flatMap((words): Phase[] => {
    const title = words.join(' ').trim()
    if (title === STEP_TITLES.adding) return ['adding']
    if (title === STEP_TITLES.waiting) return ['waiting']
    return PROGRAM.test(words[words.indexOf('step') - 1] ?? '') ? ['starting'] : []
  })
}
