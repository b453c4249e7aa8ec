/** Scenes for belonging.ts in which `ref` meets servers that follow a log, or has lost its own servers. */
import { type RefInput, refStep } from '../../src/core/ref/ref.ts'
import { createRefState, persistedOf, type RefState } from '../../src/core/ref/state.ts'
import { createTrust, judgeAnswer } from '../../src/core/ref/trust.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { type Rank, readReport } from '../../src/protocol/replica.ts'
import type { Random } from '../random.ts'

export type Scene = (random: Random, check: (holds: boolean, otherwise: string) => void) => void

const NO_VIEWS = { origin: null, fresh: true, installed: null, known: null, recorded: 0, quorum: 0 }
const REPORT = { ...NO_VIEWS, position: 0, joining: false, level: true, silent: [], hears: [] }
const OURS = { cluster: 'ours', log: 'new' }
const THEIRS = { cluster: 'theirs', log: 'other' }

function answerOf(state: RefState, input: RefInput): Data {
  const reply = refStep(state, 0, 'nonce', input).find((effect) => effect.type === 'reply')
  return reply?.data ?? {}
}

function beat(state: RefState, rank: number, its: typeof OURS): Data {
  const name = `${its.log}-${rank}`
  const report = readReport({ ...REPORT, ...its, instance: name, rank })!
  return answerOf(state, { type: 'heartbeat', name, endpoint: { peer: `tcp://${name}:1` }, report })
}

/** A `ref` that has served three such servers, and has restarted. So many of them report to it again. */
function refOf(its: typeof OURS, present: number): RefState {
  const first = createRefState(null, 3, 0)
  for (const rank of [1, 2, 3]) beat(first, rank, its)
  const restarted = createRefState(persistedOf(first), 3, 0)
  for (let rank = 1; rank <= present; rank++) beat(restarted, rank, its)
  return restarted
}

const emptyRef: Scene = (random, check) => {
  const state = createRefState(null, 3, 0)
  const turn = random.between(1, 3)
  for (const rank of [1, 2, 3]) {
    if (rank === turn) beat(state, 4, THEIRS)
    beat(state, rank, OURS)
  }
  check(state.cluster === OURS.cluster && state.log === OURS.log, 'J3: a stranger wins an empty ref')
}

const refOfOldLog: Scene = (random, check) => {
  const trust = createTrust({ rank: 3 as Rank, directory: 'server-3', refUrl: 'tcp://ref:1', engineAdvice: '' })
  const own = { ...OURS, total: 3, hearsOthers: false, slackMs: 0 }
  const isRunning = random.chance(0.5)
  if (isRunning) judgeAnswer(trust, own, beat(refOf(OURS, 2), 3, OURS), 0)
  const present = random.between(0, 2)
  const { type } = judgeAnswer(trust, own, beat(refOf({ ...OURS, log: 'old' }, present), 3, OURS), 0)
  if (isRunning && present < 2) check(type === 'ignore', 'J2: a ref without a majority stops a follower')
  else check(type === 'stop', 'J1: a server follows another log than its cluster')
}

const desertedRef: Scene = (random, check) => {
  const present = random.between(0, 3)
  const callers = random.between(0, 3)
  const state = refOf(THEIRS, present)
  for (let rank = 1; rank <= callers; rank++) beat(state, rank, OURS)
  const isDeserted = answerOf(state, { type: 'status' }).deserted === true
  if (present < 2 && callers >= 2) check(isDeserted, 'J2: a ref with the wrong folder keeps the brokers')
  else check(!isDeserted, 'J2: strangers take the brokers from a ref')
}

export const REF_SCENES = [emptyRef, refOfOldLog, desertedRef]
