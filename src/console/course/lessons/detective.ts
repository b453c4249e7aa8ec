/** The last lesson: the learner finds a hidden fault from its symptoms, all of which are measured. */
import { randomInt } from 'node:crypto'
import type { Said, Symptoms } from '../../../protocol/console/lab.ts'
import { FAULT_KINDS, type FaultKind } from '../../../protocol/faults.ts'
import type { Experiment } from '../experiment.ts'
import { probe } from '../servers.ts'
import { untilAhead } from './clocks.ts'
import type { Lesson } from './lesson.ts'

/** The delay is short enough that the broker waits for the slow server's answer. */
const DELAY_MS = 120
const CLOCK_MS = 120_000
const AMOUNT_MS: Partial<Record<FaultKind, number>> = { delay: DELAY_MS, clock: CLOCK_MS }
/** A server without direct links has no symptom that this lesson measures. */
const HIDDEN_KINDS = FAULT_KINDS.filter((kind) => kind !== 'links')
const MESSAGES_PER_SERVER = 3
/** A server with one of these faults writes nothing. */
const STOPPING: readonly FaultKind[] = ['pause', 'kill', 'cut']

export const detective: Lesson = async (lab, predict) => {
  const kind = HIDDEN_KINDS[randomInt(HIDDEN_KINDS.length)]!
  const culprit = lab.servers[randomInt(lab.servers.length)]!
  const ms = AMOUNT_MS[kind] ?? 0
  // A wrong clock of an earlier lesson would be a false clue.
  for (const server of lab.servers) await untilAhead(lab, server, 0)
  const urls = (await lab.look()).map(({ url }) => url)
  await lab.breakQuietly(kind, [culprit], ms)
  if (kind === 'clock') await untilAhead(lab, culprit, ms)

  // The first messages may be quicker than the fault. The learner gets only clues that show it.
  const { sent, servers, n } = await lab.until('the hidden fault to show', async () => {
    const clues = await collectClues(lab, urls, culprit, STOPPING.includes(kind))
    return showsFault(kind, clues.servers[culprit - 1]!, clues.sent) && clues
  })
  lab.observe({ type: 'symptoms', sent, servers })
  lab.observe({ type: 'score', n, byClocks: false })

  await predict(lab.servers.flatMap((server) => HIDDEN_KINDS.map((one) => `${one} ${server}`)))
  lab.observe({ type: 'fault', kind, servers: [culprit], ms })
  return `${kind} ${culprit}`
}

/** Whether a server has the symptoms by which the lesson's explanation tells this fault. */
function showsFault(kind: FaultKind, { process, taken, held, answerMs, clockMs }: Symptoms, sent: number): boolean {
  if (kind === 'kill') return process === 'gone'
  if (kind === 'pause') return process === 'silent'
  if (process !== 'answers') return false
  if (kind === 'cut') return held < sent
  if (kind === 'disk') return taken === 0 && held === sent
  if (kind === 'delay') return (answerMs ?? 0) >= DELAY_MS
  return kind === 'clock' && (clockMs ?? 0) > CLOCK_MS / 2
}

/** `n` is the position of the last message. */
type Clues = { sent: number; servers: Symptoms[]; n: number }

/** Sends messages, and examines every server. @param urls the servers' peer ports */
async function collectClues(lab: Experiment, urls: string[], culprit: number, isStopped: boolean): Promise<Clues> {
  const messages: Said[] = []
  while (messages.length < MESSAGES_PER_SERVER * lab.servers.length)
    messages.push(await lab.say('ana', `Eco ${messages.length + 1}`))
  await lab.settle(lab.servers.filter((server) => server !== culprit || !isStopped))
  const copies = await lab.copiesOf(messages)
  const lines = copies.find(({ server }) => server !== culprit)!.lines
  const examine = async (server: number): Promise<Symptoms> => {
    const taken = messages.filter(({ id }) => lines.some((line) => line.id === id && line.server === server))
    return {
      server,
      ...(await probe(urls[server - 1]!)),
      taken: taken.length,
      held: copies[server - 1]!.lines.length,
      answerMs: taken.length === 0 ? null : Math.min(...taken.map((said) => said.ms)),
    }
  }
  return { sent: messages.length, servers: await Promise.all(lab.servers.map(examine)), n: lines.at(-1)!.n }
}
