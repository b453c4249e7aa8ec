/** The rules of uploads, written down a second time (H1, H5, H7). cuts/pieces.ts has H2 to H4, and oracle.ts H6. */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import { followUpPrefix } from '../../src/core/writes/chains.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { type Large, PIECES_LOG } from '../../src/protocol/large.ts'
import type { Cluster } from '../cluster/types.ts'
import { countFault } from '../world.ts'
import type { Call } from './callers.ts'

/** What must happen in a thousand seeds with large values. */
export const UPLOAD_CASES: readonly string[] = [
  ...['upload left', 'upload abandoned', 'upload raced', 'upload committed twice', 'upload incomplete'],
  ...['upload of another key', 'large payload', 'large result', 'commit expired in the order', 'large job existed'],
  ...['large job taken', 'take refused for a large job'],
]

/** The pieces of an upload follow from its name. The second is no text. */
export function contentOf(upload: string): Buffer[] {
  const pieces = [`${upload}.0`, '\xff\x00', `${upload}.2 "\n`].map((text) => Buffer.from(text, 'latin1'))
  return pieces.slice(0, 1 + (Number(upload.slice(-6)) % 3))
}

/** The large values that a line names. A result has its job. */
export function largeIn({ log, body }: ParsedLine): (Large & { job?: number })[] {
  if (log === 'publications') return body.large === undefined ? [] : [body.large as Large]
  const done = log === 'queues' ? ((body.done ?? []) as { n: number; large?: Large }[]) : []
  return done.flatMap(({ n, large }) => (large === undefined ? [] : { ...large, job: n }))
}

const bytesOf = (payload: unknown): Buffer =>
  typeof payload === 'string' ? Buffer.from(payload) : Buffer.from(String(Object.values(payload ?? {})), 'base64')

const LOOK_MS = 100

/** Follows the ordered lines. @returns the last check, for when the run is over */
export function followUploads({ world, check: { lines, fail } }: Cluster): (calls: Iterable<Call>) => void {
  if (!world.weather.large) return () => {}
  const states = new Map<unknown, 'open' | 'claimed' | 'named' | 'ended'>()
  const effective = new Set<string>()
  const checkValue = ({ id, body }: ParsedLine, { upload, began, bytes, pieces, job }: Large & { job?: number }) => {
    countFault(world, job !== undefined ? 'large result' : body.parent !== undefined ? 'large step' : 'large payload')
    if (states.get(began) !== 'claimed') return fail(`H1: ${id} names an upload that is ${states.get(began)}`)
    states.set(began, 'named')
    const { channel, user, key, queue, parent, parent_queue } = body
    const owner: Data = job ? { queue, job, key } : { channel, user, key, queue: parent_queue, job: parent }
    for (const [field, value] of Object.entries({ ...owner, upload }))
      if ((lines.get(began)!.body[field] ?? '') !== (value ?? '')) fail(`H1: ${id} names an upload of another ${field}`)
    const [sent, found] = [contentOf(upload), pieces.flatMap((n) => lines.get(n) ?? [])]
    if (found.filter(({ skipped }) => skipped === null).length < sent.length) fail(`H1: ${id} lacks a piece`)
    const stored = Buffer.concat(found.map(({ body }) => bytesOf(body.payload)))
    if (!stored.equals(Buffer.concat(sent)) || bytes !== stored.length) fail(`H5: ${id} has other bytes than were sent`)
  }
  const follow = (line: ParsedLine): void => {
    const { n, id, log, skipped, body } = line
    if (skipped === 'expired' && body.uploads !== undefined) countFault(world, 'commit expired in the order')
    if (skipped === 'already_exists' && body.large !== undefined) countFault(world, 'large job existed')
    if (skipped !== null) return
    effective.add(id)
    const op = log === PIECES_LOG ? body.op : null
    if (op === 'begin') states.set(n, 'open')
    if (op === 'abandon' && body.claimed && states.get(body.began) === 'claimed')
      fail(`H2: ${id} ends an upload within the chain that commits it`)
    if (op === 'abandon' && states.get(body.began) === 'open') states.set(body.began, 'ended')
    for (const began of (body.uploads ?? []) as number[]) {
      if (op !== 'commit' && states.get(began) !== 'open')
        fail(`H1: ${id} claims an upload that is ${states.get(began)}`)
      states.set(began, op === 'commit' ? 'ended' : 'claimed')
    }
    for (const value of largeIn(line)) checkValue(line, value)
  }
  let position = 0
  const catchUp = (): void => {
    while (lines.has(position + 1)) follow(lines.get(++position)!)
  }
  const look = (): void => {
    catchUp()
    world.schedule.after(LOOK_MS, look)
  }
  look()
  return (calls) => {
    catchUp()
    for (const { id, service, data, code, result } of calls) {
      const hasLine = effective.has(`${followUpPrefix(id)}0`)
      if (code === 'expired' && (hasLine || effective.has(id)))
        fail(`H7: ${id} was refused with expired, and has an effect`)
      if (result === 'ok' && data.large instanceof Object && !hasLine)
        fail(`H7: ${id} (${service}) is OK without a line`)
    }
  }
}
