/** Damages the same lines on all servers. Later they are repaired, or given up by the real events of a compaction. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Data } from '../../../src/protocol/envelope.ts'
import { PIECES_LOG } from '../../../src/protocol/large.ts'
import { PUBLICATIONS } from '../../../src/services/publication.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { askServer } from '../cluster/compaction.ts'
import type { Server } from '../cluster/server.ts'
import type { LossLedger, Message } from './ledger.ts'

export const LEASE_MS = 3000

type Wound = { log: string; first: number; last: number; messages: Message[] }

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await sleep(5)
}

function drawWound({ scheduler: { random } }: Cluster, ledger: LossLedger, chosen?: Message): Wound | null {
  const whole = ledger.messages.filter(({ isLost }) => !isLost)
  const open = whole.filter(({ isDone }) => !isDone)
  const victim: Message | undefined = chosen ?? random.pick(open.length > 0 ? open : whole)
  if (victim === undefined) return null
  if (victim.pieces.length > 0 && random.chance(0.7)) {
    const piece = random.pick([...victim.pieces])
    return { log: PIECES_LOG, first: piece, last: piece, messages: [victim] }
  }
  const messages = ledger.messages.filter(({ n }) => n >= victim.n).slice(0, random.pick([1, 3, 12]))
  return { log: PUBLICATIONS, first: victim.n, last: messages.at(-1)!.n, messages }
}

/**
 * @param ms how long the lines stay unreadable
 * @param victim the first damaged message; by default it is drawn
 */
export async function damageLines(cluster: Cluster, ledger: LossLedger, ms: number, victim?: Message): Promise<void> {
  const [{ servers, scheduler }, wound] = [cluster, drawWound(cluster, ledger, victim)]
  if (wound === null) return
  const { log, first, last } = wound
  await until(() => servers.every((server) => server.position() >= last))
  cluster.note(`FAULT: ${log} is damaged from ${first} to ${last}`)
  for (const { files } of servers) files.damage(log, first, last)
  await sleep(ms)
  if (servers.length === 1) ledger.checkLeases(LEASE_MS)
  if (scheduler.random.chance(0.85)) return giveUp(cluster, ledger, wound)
  ledger.count('damage is repaired')
  for (const { files } of servers) files.repair()
}

async function giveUp(cluster: Cluster, ledger: LossLedger, { log, first, last, messages }: Wound): Promise<void> {
  const { servers, scheduler } = cluster
  const { state } = servers[0]!
  const cut = state.storage.cuts + 1
  const step = async (server: Server, fields: Data): Promise<void> => {
    while ((await askServer(server, '(cut)', { ...fields, cut, now: Date.now() })) === null) await sleep(50)
  }
  const plan = {
    after: cut - 1,
    ranks: servers.map((_, index) => index + 1),
    known: 0,
    room: 0,
    piece: 1,
    eager: false,
  }
  await step(servers[0]!, { op: 'cut', ...plan, lost: [{ path: `${log}.jsonl`, ranges: [[0, 1]] }] })
  await until(() => servers.every((server) => server.state.storage.cuts === cut))
  const position = state.storage.pending!.n

  // As in a real build, the gap reaches to the neighbouring lines of its file.
  const positions = cluster.log.lines.filter((line) => line.log === log).map(({ n }) => n)
  const [before = 0, after = position] = [positions.findLast((n) => n < first), positions.find((n) => n > last)]
  const gaps = [{ log, first: before + 1, last: Math.min(after, position) - 1 }]
  const loss = { gaps, messages: log === PIECES_LOG ? messages.map(({ n }) => n) : [] }
  ledger.count(log === PIECES_LOG ? 'piece is lost' : 'line is lost')
  for (const message of messages) {
    message.isLost = true
    if (message.n > state.queues.byName.get(message.queue)!.loaded) ledger.count('lost job is only in the files')
  }

  const buildAndSwitch = async (server: Server): Promise<void> => {
    await step(server, { op: 'built', sha256: '', loss })
    await until(() => server.state.storage.bases.at(-1)?.cut === cut)
    // Chance would rarely put a switch into the moment between the start of a query and its read.
    await new Promise<void>((resolve) => {
      setTimeout(resolve, scheduler.random.between(1, scheduler.random.pick([20, 1000])))
      if (scheduler.random.chance(0.5)) return
      server.files.onQuery = () => {
        ledger.count('switch meets a query')
        resolve()
      }
    })
    server.files.onQuery = () => {}
    cluster.note(`${server.process.name} switches to snapshot ${cut}`)
    server.files.giveUp(cut, position)
  }
  await Promise.all(servers.map(buildAndSwitch))
}
