/** "Break the promise": clients publish while the player breaks servers. Then every OK is looked up in every file. */
import type { ChallengeState, Copy, Said, Verdict } from '../../protocol/console/lab.ts'
import type { FaultOrder } from '../../protocol/faults.ts'
import { beginExperiment, type Experiment } from './experiment.ts'
import type { Surroundings } from './surroundings.ts'

const SECONDS = 180
/** Together the writers send up to 40 messages per second. */
const WRITERS = ['ana', 'bento', 'clara', 'davi']
const PAUSE_MS = 100
const DEADLINE_MS = 3000

export type Challenge = {
  state(): ChallengeState
  /** Records a fault for the report. */
  note(order: FaultOrder): void
  /** Goes on to the verdict before the time is up. */
  finish(): void
  stop(): void
}

export function runChallenge(surroundings: Surroundings): Challenge {
  const state: Omit<ChallengeState, 'leftMs'> = {
    phase: 'preparing',
    seconds: SECONDS,
    acknowledged: 0,
    unanswered: 0,
    attacks: [],
    verdict: null,
    failure: null,
  }
  const stopping = new AbortController()
  const messages: Said[] = []
  let begunAt = 0
  const elapsedMs = (): number => Math.round(performance.now() - begunAt)
  const leftMs = (): number => (state.phase === 'running' ? Math.max(0, SECONDS * 1000 - elapsedMs()) : 0)

  const write = async (lab: Experiment, user: string): Promise<void> => {
    for (let count = 1; leftMs() > 0; count++) {
      const said = await lab.say(user, `Compasso ${count}`, { deadlineMs: DEADLINE_MS })
      messages.push(said)
      state[said.answer === 'OK' ? 'acknowledged' : 'unanswered']++
      await lab.wait(PAUSE_MS)
    }
  }
  const play = async (): Promise<void> => {
    const lab = await beginExperiment(surroundings, stopping.signal, () => {})
    begunAt = performance.now()
    state.phase = 'running'
    await Promise.all(WRITERS.map((user) => write(lab, user)))
    state.phase = 'judging'
    await lab.heal()
    await lab.settle()
    state.verdict = { ...judge(messages, await lab.copiesOf(messages)), different: await lab.differences() }
    state.phase = 'judged'
  }
  play().catch((error: Error) => {
    state.failure = error.message
    state.phase = 'failed'
  })
  return {
    state: () => ({ ...state, leftMs: leftMs() }),
    note(order) {
      if (state.phase === 'running') state.attacks.push({ atMs: elapsedMs(), ...order })
    },
    finish() {
      state.phase = 'judging'
    },
    stop: () => stopping.abort(),
  }
}

/** A message without an OK may or may not be in the files, but no message may be there twice. */
export function judge(messages: readonly Said[], copies: readonly Copy[]): Omit<Verdict, 'different'> {
  const lost: string[] = []
  const doubled: string[] = []
  for (const { server, lines } of copies) {
    const found = new Set<string>()
    for (const { id } of lines) {
      if (found.has(id)) doubled.push(`server-${server}: ${id}`)
      found.add(id)
    }
    for (const { id, answer } of messages) if (answer === 'OK' && !found.has(id)) lost.push(`server-${server}: ${id}`)
  }
  return { lost, doubled }
}
