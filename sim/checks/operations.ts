/**
 * Compares what clients saw with the files:
 * - 2: an acknowledged write is kept, has its effect once, and ended as the client was told;
 * - 3: a finally refused write has no effect, and its refusal is in the order too;
 * - 5: a request sent after an answer, by the same client or through the same broker, is ordered after it, and reads see it.
 */
import type { ParsedLine } from '../../src/core/records/lines.ts'
import type { Operation } from './operation.ts'
import { checkRefusals } from './refusals.ts'

type Fail = (what: string) => void
type Effects = { effective: Map<string, number>; created: Map<string, number> }

/**
 * @param heard ids of publications that a subscriber received
 * @param moody services that refuse at random, so their refusals need not be true
 */
export function checkOperations(
  operations: readonly Operation[],
  lines: ReadonlyMap<number, ParsedLine>,
  heard: ReadonlySet<string>,
  fail: Fail,
  moody: readonly string[] = [],
): void {
  const refusedThere = new Map<string, string>()
  const effects: Effects = { effective: new Map(), created: new Map() }
  for (const [n, line] of lines) {
    if (line.skipped === null) {
      if (effects.effective.has(line.id))
        fail(`${line.id} takes effect twice, at ${effects.effective.get(line.id)} and ${n}`)
      effects.effective.set(line.id, n)
      if (line.log === 'channels') effects.created.set(String(line.body.channel), n)
    } else if (line.skipped !== 'duplicate') refusedThere.set(line.id, line.skipped)
  }
  const { effective } = effects
  for (const { id, result, seen, service, code, data } of operations) {
    if (seen !== null) continue
    const body = service === 'publish' && data.large === undefined ? lines.get(effective.get(id) ?? 0)?.body : undefined
    if (body !== undefined && (body.message !== data.message || body.channel !== data.channel))
      fail(`${id} is in the files as ${JSON.stringify(body)}, but was sent as ${JSON.stringify(data)}`)
    if (result === 'ok' && !effective.has(id)) fail(`${id} (${service}) was answered OK but is not in the files`)
    if (result === 'refused' && effective.has(id))
      fail(`${id} was refused (${code}) but is in the files at ${effective.get(id)}`)
    if (result === 'refused' && refusedThere.get(id) !== code)
      fail(`${id} was refused with ${code}, but the order says ${refusedThere.get(id) ?? 'nothing'}`)
  }
  for (const id of heard) if (!effective.has(id)) fail(`subscribers heard ${id}, which is not in the files`)
  checkRefusals(
    operations.filter(({ service }) => !moody.includes(service)),
    lines,
    effective,
    fail,
  )
  const lives = new Set(operations.map((operation) => operation.brokerLife))
  lives.delete(-1)
  for (const life of lives)
    checkRealTime(
      operations.filter((one) => one.brokerLife === life),
      effects,
      fail,
    )
  for (const client of new Set(operations.map((operation) => operation.client)))
    checkRealTime(
      operations.filter((one) => one.client === client),
      effects,
      fail,
    )
}

function checkRealTime(operations: readonly Operation[], { effective, created }: Effects, fail: Fail): void {
  const writes = operations.filter((one) => one.seen === null && effective.has(one.id))
  const answered = writes.filter((one) => one.result === 'ok').sort((a, b) => a.answeredAt - b.answeredAt)
  let next = 0
  let highest = { n: 0, id: '' }
  for (const { id, invokedAt } of [...writes].sort((a, b) => a.invokedAt - b.invokedAt)) {
    while (next < answered.length && answered[next]!.answeredAt < invokedAt) {
      const before = answered[next++]!.id
      if (effective.get(before)! > highest.n) highest = { n: effective.get(before)!, id: before }
    }
    const n = effective.get(id)!
    if (n < highest.n) fail(`${id} at ${n} was requested after ${highest.id} at ${highest.n} was answered`)
  }
  const channels = answered.filter((write) => write.service === 'channel')
  for (const read of operations) {
    if (read.seen === null || read.result !== 'ok') continue
    const seen = new Set(read.seen)
    for (const write of channels) {
      if (write.answeredAt >= read.invokedAt) break
      if (!seen.has(String(write.data.channel)))
        fail(`a read does not see channel ${write.data.channel}, created before the read was sent`)
    }
    for (const name of seen) if (!created.has(name)) fail(`a read sees channel ${name}, which was never created`)
  }
}
