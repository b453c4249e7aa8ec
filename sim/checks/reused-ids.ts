/**
 * R11: compares the answers to different requests with one id with the files. It knows no fingerprints: each request
 * has its own text.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Payload } from '../../src/protocol/payload/payload.ts'
import { countFault, type World } from '../world.ts'
import type { Operation } from './operation.ts'

type Lines = ReadonlyMap<number, ParsedLine>

const jobsOf = ({ data }: Operation) => (data.jobs ?? [data]) as { payload?: Payload }[]

const textOf = (one: Operation): unknown => one.data.message ?? jobsOf(one)[0]!.payload!.toJSON()

export function checkReusedIds(
  all: readonly Operation[],
  lines: Lines,
  world: World,
  fail: (what: string) => void,
): void {
  const messages = [...lines.values()].filter(({ log, skipped }) => log === 'publications' && skipped === null)
  const byText = Map.groupBy(messages, ({ body }) => body.message ?? body.payload)
  const requests = all.filter(({ service }) => service !== 'queue.set')
  if (all.some(({ service, result }) => service === 'queue.set' && result === 'refused'))
    fail('R11: a retry is refused')
  for (const [id, rivals] of Map.groupBy(requests, ({ id }) => id)) {
    const stored = rivals.filter((one) => byText.has(textOf(one)))
    for (const one of rivals) {
      const count = byText.get(textOf(one))?.length ?? 0
      const whole = jobsOf(one).length
      const allowed = { ok: [whole], refused: [0], unknown: [0, whole] }[one.result]
      if (!allowed.includes(count))
        fail(`R11: ${textOf(one)} (${one.service}, ${id}) is ${one.result}, and has ${count} of ${whole} lines`)
      if (one.code === 'bad_request') countFault(world, 'reused id refused')
    }
    if (rivals.every(({ code }) => code === 'bad_request'))
      fail(`R11: each request with ${id} is refused as a second one`)
    if (stored.filter(({ service }) => service === 'enqueue').length > 1) fail(`R11: ${id} has added jobs twice`)
    if (stored.length > 1) countFault(world, 'publication stored beside its rival')
  }
}

/** Renames all but one of the lines that have had an effect under a reused id, for the checks that expect one. */
export function withUniqueIds(rivals: readonly Operation[], lines: Lines): Lines {
  const reused = new Set(rivals.filter(({ service }) => service !== 'queue.set').map(({ id }) => id))
  const seen = new Set<string>()
  const renamed = new Map(lines)
  for (const [n, line] of lines) {
    if (line.skipped !== null || !reused.has(line.id)) continue
    if (seen.has(line.id)) renamed.set(n, { ...line, id: `${line.id} at ${n}` })
    seen.add(line.id)
  }
  return renamed
}
