/** Replaces `lookup` of node:dns during one test. */
import dns, { type LookupAddress } from 'node:dns'
import { isIP } from 'node:net'
import type { TestContext } from 'node:test'

export type FakeDns = { names: Map<string, string[] | 'silent' | 'EAI_AGAIN'>; asked: string[] }

export function fakeDns(t: TestContext): FakeDns {
  const fake: FakeDns = { names: new Map(), asked: [] }
  const real = dns.lookup
  type Done = (error: Error | null, found?: LookupAddress[]) => void
  t.mock.method(dns, 'lookup', (host: string, options: dns.LookupAllOptions, done: Done) => {
    if (isIP(host) !== 0) return real(host, options, done)
    fake.asked.push(host)
    const answer = fake.names.get(host) ?? 'ENOTFOUND'
    if (answer === 'silent') return
    setImmediate(() => {
      if (typeof answer === 'string') return done(Object.assign(new Error(answer), { code: answer }))
      done(
        null,
        answer.map((address) => ({ address, family: isIP(address) })),
      )
    })
  })
  return fake
}
