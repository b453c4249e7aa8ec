/** Runs a lesson, and keeps its state for the page. */
import { once } from 'node:events'
import type { LessonState, Observation } from '../../../protocol/console/lab.ts'
import { beginExperiment } from '../experiment.ts'
import type { Surroundings } from '../surroundings.ts'
import { clockThatLies, heardBeforeSaid } from './clocks.ts'
import { detective } from './detective.ts'
import type { Lesson } from './lesson.ts'
import { askTwice, loseTheMajority, splitTheBrain, whatOkMeans } from './majority.ts'
import { lateListener, oneNameTwoOwners, whoWasFirst } from './order.ts'
import { pausedWorker } from './workers.ts'

export const LESSONS: readonly Lesson[] = [
  whoWasFirst,
  heardBeforeSaid,
  whatOkMeans,
  loseTheMajority,
  askTwice,
  oneNameTwoOwners,
  lateListener,
  splitTheBrain,
  clockThatLies,
  detective,
  pausedWorker,
]

export type LessonRun = {
  readonly state: LessonState
  /** Whether the lesson is using the cluster now. */
  isBusy(): boolean
  hidesFaults(): boolean
  /** Call this only in the phase `asking`, with one of the choices. */
  predict(choice: string): void
  stop(): void
}

export function runLesson(surroundings: Surroundings, number: number): LessonRun {
  const lesson = LESSONS[number - 1]!
  const state: LessonState = {
    number,
    phase: 'preparing',
    choices: [],
    before: [],
    after: [],
    prediction: null,
    outcome: null,
    failure: null,
  }
  const stopping = new AbortController()
  const { signal } = stopping
  const learner = new EventTarget()
  const observe = (observation: Observation): void => {
    state[state.prediction === null ? 'before' : 'after'].push(observation)
  }
  /** Once this lesson is stopped, the faults may be those of the next one. */
  const healOwnFaults = async (): Promise<void> => {
    if (!signal.aborted) await surroundings.breaker.heal()
  }
  const play = async (): Promise<void> => {
    try {
      const lab = await beginExperiment(surroundings, signal, observe)
      state.outcome = await lesson(lab, async (choices) => {
        // The learner may think for as long as they like, and break things meanwhile.
        await healOwnFaults()
        state.choices = choices
        state.phase = 'asking'
        await once(learner, 'predicted', { signal })
        await lab.heal()
      })
    } catch (error) {
      state.failure = (error as Error).message
    }
    await healOwnFaults()
    stopping.abort()
    state.phase = state.failure === null ? 'graded' : 'failed'
  }
  void play()
  return {
    state,
    isBusy: () => state.phase === 'preparing' || state.phase === 'running',
    hidesFaults: () => lesson === detective && state.phase === 'preparing',
    predict(choice) {
      state.prediction = choice
      state.phase = 'running'
      learner.dispatchEvent(new Event('predicted'))
    },
    stop: () => stopping.abort(),
  }
}
