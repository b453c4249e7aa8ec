/**
 * Changes a retention policy and makes erasures during the faults, with writers and subscribers of the channels
 * concerned.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, connect, type Data } from '../../src/client/client.ts'
import type { StorageReport } from '../../src/protocol/storage-tools.ts'
import type { Hostile } from '../../test/support/hostile/hostile.ts'
import { waitFor } from '../../test/support/wait.ts'
import type { Chance } from '../chance.ts'
import { search } from './directories.ts'
import { BRIEF, type Channel, isMarked, type Ledger, LIMITS, MARKER, MIXED, textOf } from './ledger.ts'
import { createOperator } from './operator.ts'
import { type Call, SUBJECTS } from './subjects.ts'

export type Forgetting = {
  ledger: Ledger
  failures: readonly string[]
  /** Begins no more writes, policies or erasures. */
  calm(): void
  /** Waits until all erasures are complete and the subscribers have heard the last messages. */
  finish(): Promise<void>
  describe(): string
}

export const KEEPING_ALL: Forgetting = {
  ledger: { written: { [BRIEF]: [], [MIXED]: [] }, heard: [] },
  failures: [],
  calm() {},
  async finish() {},
  describe: () => 'no rules and no erasures',
}

const WRITE_PAUSE_MS = 20
const TEXT_LENGTH = 600
const ROUND_MS = [2000, 8000] as const
/** One subscriber stops reading for up to this long, so that its position expires. */
const NAP_MS = 15_000
const WATCH_MS = 1000
const FINISH_LIMIT_MS = 240_000

export async function startForgetting(
  hostile: Hostile,
  chance: Chance,
  log: (line: string) => void,
): Promise<Forgetting> {
  const { cluster } = hostile
  const client = connect({ broker: hostile.brokerUrl, proxy: cluster.config.proxyOutUrls })
  const call: Call = (service, data) => client.call(service, data, { deadlineMs: Number.POSITIVE_INFINITY })
  const operator = createOperator(hostile)
  const ledger: Ledger = { written: { [BRIEF]: [], [MIXED]: [] }, heard: [] }
  const failures: string[] = []
  const calm = new AbortController()
  const rest = (ms: number): Promise<void> => sleep(ms, undefined, { signal: calm.signal }).catch(() => {})
  /** The markers of the erasures that are not complete, by their numbers. */
  const open = new Map<number, string>()
  const counts = { rules: 0, erasures: 0, complete: 0 }
  let isOver = false

  async function write(channel: Channel, length: number): Promise<void> {
    const message = `${channel} ${ledger.written[channel].length + 1} `.padEnd(length, '.')
    await call('publish', { user: 'ana', channel, message })
    ledger.written[channel].push(message)
  }

  async function setRule(): Promise<void> {
    await operator('keep', { channel: BRIEF, ms: 0, bytes: chance.pick(LIMITS) })
    counts.rules++
  }

  async function erase(): Promise<void> {
    // The full stop keeps one marker from being the beginning of another.
    const marker = `${MARKER}${counts.erasures + 1}.`
    await write(MIXED, 0)
    const subject = await SUBJECTS[counts.erasures % SUBJECTS.length]!(call, marker)
    await write(MIXED, 0)
    const { erasure } = await operator('erase', { ...subject, files_only: true })
    open.set(erasure, marker)
    counts.erasures++
    const { items, stale } = await call('history', { channel: MIXED, limit: 10 })
    if (stale !== true && (items as Data[]).some((item) => isMarked(textOf(item))))
      failures.push(`history has ${marker} after erasure ${erasure} was answered`)
  }

  /** Searches as soon as a receipt is complete, before later writes cover the traces. */
  async function watch(): Promise<void> {
    const { erasures } = await report()
    const complete = erasures.filter(({ erasure, state }) => state === 'complete' && open.has(erasure))
    if (complete.length === 0) return
    const markers = complete.map(({ erasure }) => open.get(erasure)!)
    failures.push(...search(cluster.dataDir, markers).map((what) => `after its receipt was complete, ${what}`))
    for (const { erasure } of complete) open.delete(erasure)
    counts.complete += complete.length
    log(`erasures complete: ${complete.map(({ erasure }) => erasure).join(', ')}`)
  }

  async function follow(channel: Channel, naps: boolean): Promise<void> {
    const stretches: string[][] = []
    ledger.heard.push({ channel, stretches })
    while (!isOver) {
      const stretch: string[] = []
      stretches.push(stretch)
      try {
        for await (const item of client.subscribe(channel, { from: 0 })) {
          if (!isMarked(textOf(item))) stretch.push(textOf(item))
          if (naps && stretch.length % 1000 === 1) await rest(chance.between(0, NAP_MS))
        }
      } catch (error) {
        if (!(error instanceof CallError && error.code === 'expired')) throw error
      }
    }
  }

  const report = (): Promise<StorageReport> => operator('storage', { brief: true })
  const noting = (what: string, work: Promise<unknown>): Promise<unknown> =>
    work.catch((error: Error) => {
      if (isOver) return
      failures.push(`${what}: ${error.message}`)
      log(`failed: ${failures.at(-1)}`)
    })
  const repeat = async (goesOn: () => boolean, step: () => Promise<unknown>): Promise<void> => {
    while (goesOn()) await step()
  }
  const isStormy = (): boolean => !calm.signal.aborted

  await call('channel', { channel: BRIEF })
  await call('queue.set', { queue: MIXED })
  await setRule()
  const round = async (): Promise<void> => {
    await erase()
    if (chance.next() < 0.2) await setRule()
    await rest(chance.between(...ROUND_MS))
  }
  const writing = Promise.all([
    noting(
      'the writer',
      repeat(isStormy, () => write(BRIEF, TEXT_LENGTH).then(() => sleep(WRITE_PAUSE_MS))),
    ),
    noting('rules and erasures', repeat(isStormy, round)),
  ])
  void noting(
    'receipts',
    repeat(
      () => !isOver,
      () => watch().then(() => sleep(WATCH_MS)),
    ),
  )
  void noting('a subscriber', Promise.all([follow(MIXED, false), follow(BRIEF, false), follow(BRIEF, true)]))

  return {
    ledger,
    failures,
    calm: () => calm.abort(),
    async finish() {
      let hasWritten = false
      void writing.then(() => {
        hasWritten = true
      })
      const haveHeard = (): boolean =>
        ledger.heard.every(({ channel, stretches }) => stretches.at(-1)!.at(-1) === ledger.written[channel].at(-1))
      try {
        await waitFor(() => hasWritten, 'the last writes', FINISH_LIMIT_MS)
        const describe = (): string => `the erasures ${[...open.keys()].join(', ')}`
        await waitFor(() => open.size === 0, describe, FINISH_LIMIT_MS)
        await waitFor(haveHeard, 'the subscribers')
      } finally {
        isOver = true
        await client.close(0)
      }
    },
    describe() {
      const told = ledger.heard.reduce((sum, { stretches }) => sum + stretches.length - 1, 0)
      const cutsOf = (text: string): unknown[] =>
        cluster.records().flatMap(({ msg, cut }) => (msg === text ? [cut] : []))
      const [cuts, rebases] = [new Set(cutsOf('switched to a cut')).size, cutsOf('rebased on a cut').length]
      const { rules, erasures, complete } = counts
      return `cuts ${cuts}, rebases ${rebases}, rules ${rules}, erasures ${erasures} (${complete} complete)
subscribers were told "expired" ${told} times`
    },
  }
}
