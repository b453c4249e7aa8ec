/** What a lesson is, and the steps that several lessons share. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Copy, Line } from '../../../protocol/console/lab.ts'
import type { Experiment } from '../experiment.ts'

/**
 * A lesson is one function that reads from top to bottom. It prepares the cluster, calls `predict`, which resolves when
 * the learner has chosen, and then runs the experiment. It never sees the prediction, and has no answer key.
 * @returns the choice that describes what happened, or OTHER
 */
export type Lesson = (lab: Experiment, predict: (choices: readonly string[]) => Promise<void>) => Promise<string>

export const OTHER = 'other'

/** Starts requests at the same moment, but not in one batch, which would go to a single server. */
export async function together<T>(requests: readonly (() => Promise<T>)[]): Promise<T[]> {
  let turn = Promise.resolve()
  const start = (request: () => Promise<T>): Promise<T> => {
    turn = turn.then(() => nextTurn()).then(() => nextTurn())
    return turn.then(request)
  }
  return Promise.all(requests.map(start))
}

/** The broker chooses the server, so a message is said anew until a wanted server takes it. */
export const sayThrough = (
  lab: Experiment,
  isWanted: (server: number) => boolean,
  user: string,
  text: string,
): Promise<Line> =>
  lab.until('the right server to take a message', async () => {
    const line = await lab.lineOf(await lab.say(user, text))
    return isWanted(line.server) && line
  })

/** Heals the cluster, and shows the files. @returns null if they are not the same */
export async function healAndCompare(lab: Experiment, messages: readonly { id: string }[]): Promise<Copy[] | null> {
  await lab.heal()
  lab.observe({ type: 'healed' })
  const copies = await lab.showFiles(messages)
  const areSame = (await lab.differences()).length === 0
  lab.observe({ type: 'compared', areSame })
  return areSame ? copies : null
}

export const allHave = (copies: readonly Copy[] | null, count: number): boolean =>
  copies?.every(({ lines }) => lines.length === count) ?? false

/** Whose message all files have first, or `differs`. */
export function whoIsFirst(copies: readonly Copy[]): string {
  const [first, ...others] = new Set(copies.map(({ lines }) => lines[0]?.user ?? OTHER))
  return others.length === 0 ? first! : 'differs'
}

/** A line without its position, which would give the answer away. */
export const stampOf = ({ user, text, server, clock }: Line) => ({ user, text, server, clock })
