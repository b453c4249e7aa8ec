/** The last lesson: the learner finds a hidden fault from its symptoms, all of which are measured. */
import { randomInt } from 'node:crypto'
import type { Said, Symptoms } from '../../../protocol/console/lab.ts'
import { FAULT_KINDS, type FaultKind } from '../../../protocol/faults.ts'
import { probe } from '../servers.ts'
import { measured } from './clocks.ts'
import type { Lesson } from './lesson.ts'

/** The delay is short enough that the broker waits for the slow server's answer. */
const AMOUNT_MS: Partial<Record<FaultKind, number>> = { delay: 120, clock: 120_000 }
/** A server without direct links has no symptom that this lesson measures. */
const HIDDEN_KINDS = FAULT_KINDS.filter((kind) => kind !== 'links')
const MESSAGES_PER_SERVER = 3
/** A server with one of these faults writes nothing. */
const STOPPING: readonly FaultKind[] = ['pause', 'kill', 'cut']

export const detective: Lesson = async (lab, predict) => {
  const kind = HIDDEN_KINDS[randomInt(HIDDEN_KINDS.length)]!
  const culprit = lab.servers[randomInt(lab.servers.length)]!
  const ms = AMOUNT_MS[kind] ?? 0
  // A wrong clock of an earlier lesson would be a false clue until the servers have compared their clocks again.
  for (const server of lab.servers) await measured(lab, server, 0)
  const suspects = await lab.look()
  await lab.breakQuietly(kind, [culprit], ms)
  if (kind === 'clock') await measured(lab, culprit, ms)

  const messages: Said[] = []
  while (messages.length < MESSAGES_PER_SERVER * lab.servers.length)
    messages.push(await lab.say('ana', `Eco ${messages.length + 1}`))
  await lab.settle(lab.servers.filter((server) => server !== culprit || !STOPPING.includes(kind)))
  const copies = await lab.copiesOf(messages)
  const lines = copies.find(({ server }) => server !== culprit)!.lines
  const examine = async (server: number): Promise<Symptoms> => {
    const taken = messages.filter(({ id }) => lines.some((line) => line.id === id && line.server === server))
    return {
      server,
      ...(await probe(suspects[server - 1]!.url)),
      taken: taken.length,
      held: copies[server - 1]!.lines.length,
      answerMs: taken.length === 0 ? null : Math.min(...taken.map((said) => said.ms)),
    }
  }
  lab.observe({ type: 'symptoms', sent: messages.length, servers: await Promise.all(lab.servers.map(examine)) })
  lab.observe({ type: 'score', n: lines.at(-1)!.n, byClocks: false })

  await predict(lab.servers.flatMap((server) => HIDDEN_KINDS.map((one) => `${one} ${server}`)))
  lab.observe({ type: 'fault', kind, servers: [culprit], ms })
  return `${kind} ${culprit}`
}
