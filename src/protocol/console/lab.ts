/** What the routes under `/lab` answer. It holds facts only: the page has the words, in each language. */
import type { Fault, FaultKind } from '../faults.ts'

export type LabState = {
  servers: number[]
  faults: ShownFault[]
  lesson: LessonState | null
  challenge: ChallengeState | null
}

/** `what` is null for the fault that the learner has to find. */
export type ShownFault = { what: Pick<Fault, 'kind' | 'server' | 'ms'> | null; seconds: number; leftMs: number }

export type LessonState = {
  number: number
  phase: 'preparing' | 'asking' | 'running' | 'graded' | 'failed'
  choices: readonly string[]
  /** What was observed before the prediction, and after it. */
  before: Observation[]
  after: Observation[]
  prediction: string | null
  /** The choice that describes what really happened, or `other` if none does. */
  outcome: string | null
  failure: string | null
}

/** A line of a public file. `server` took it; `text` is the message, a new channel's name or a queue's `op`. */
export type Line = { n: number; id: string; clock: number; time: number; server: number; user: string; text: string }
/** The lines of an experiment in one server's file. `isUnread`: the server is away, so there may be more. */
export type Copy = { server: number; lines: Line[]; isUnread?: true }
/** A request, and its answer: `OK` or the code of an error. */
export type Said = { id: string; user: string; text: string; answer: string; ms: number }

export type Symptoms = {
  server: number
  process: 'answers' | 'silent' | 'gone'
  /** How many of the test messages it took from a client, and how many are in its file. */
  taken: number
  held: number
  /** The quickest OK for a message that it took. */
  answerMs: number | null
  clockMs: number | null
}

export type Observation =
  | ({ type: 'said' | 'repeated' | 'created' } & Said)
  | { type: 'fault'; kind: FaultKind; servers: number[]; ms: number }
  | { type: 'healed' }
  | { type: 'stamps'; stamps: (Pick<Line, 'user' | 'text' | 'server' | 'clock'> & { time?: number })[] }
  | { type: 'files'; file: string; copies: Copy[]; broken: number[] }
  | { type: 'compared'; areSame: boolean }
  | { type: 'joined' }
  | { type: 'heard'; live: string[]; fromStart: string[] }
  | { type: 'stranded'; server: number; events: number }
  /** `laterMs` is the time since the previous reading of the clocks. */
  | { type: 'clocks'; clocks: { server: number; machineMs: number; correctedMs: number }[]; laterMs?: number }
  | { type: 'symptoms'; sent: number; servers: Symptoms[] }
  | { type: 'leased'; user: string; job: number; lease: number }
  | { type: 'asleep' | 'awake'; user: string }
  | { type: 'finished'; user: string; lease: number; answer: string }
  | { type: 'score'; n: number; byClocks: boolean }

export type ChallengeState = {
  phase: 'preparing' | 'running' | 'judging' | 'judged' | 'failed'
  seconds: number
  leftMs: number
  acknowledged: number
  unanswered: number
  attacks: { atMs: number; kind: FaultKind; servers: number[]; seconds: number; ms: number }[]
  verdict: Verdict | null
  failure: string | null
}

/** The promise holds if all lists are empty. */
export type Verdict = { lost: string[]; doubled: string[]; different: string[] }
