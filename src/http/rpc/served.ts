/** The methods of RPC workers. They come and go while a gateway runs, so it asks the cluster for them. */
import type { Client } from '../../client/client.ts'
import { shared } from '../../platform/base/shared.ts'
import { LIST_SERVED, type ServedEntry } from '../../protocol/served.ts'
import { type Method, type Methods, parametersIn } from './methods.ts'

/** After this time, the list is given as it was last seen. */
const DEADLINE_MS = 1000
/** After a failure, the cluster is not asked for this long, so that nobody waits for it in vain. */
const PAUSE_MS = 1000

/** @returns a function that gives `methods` with those of the workers. It never fails. */
export function followServed(client: Pick<Client, 'call'>, methods: Methods): () => Promise<Methods> {
  let known = methods
  let failedAt = Number.NEGATIVE_INFINITY
  const ask = shared(async (): Promise<Methods> => {
    try {
      const served = (await listAll(client)).filter(({ name, workers }) => !methods.has(name) || workers! > 0)
      const all = new Map([...methods, ...served.map((method) => [method.name, method] as const)])
      known = new Map([...all].sort(([a], [b]) => (a < b ? -1 : 1)))
    } catch {
      failedAt = performance.now()
    }
    return known
  })
  const isOn = methods.get(LIST_SERVED)?.isOfPlugin === false
  return async () => {
    if (!isOn || performance.now() - failedAt < PAUSE_MS) return known
    return ask()
  }
}

async function listAll(client: Pick<Client, 'call'>): Promise<Method[]> {
  const all: Method[] = []
  let after: string | null = null
  do {
    const page: { services: Listed[]; next: string | null } = await client.call(
      LIST_SERVED,
      { after },
      { deadlineMs: DEADLINE_MS },
    )
    all.push(...page.services.map(methodOf))
    after = page.next
  } while (after !== null)
  return all
}

type Listed = ServedEntry & { workers: number }

function methodOf({ name, summary, schema, workers }: Listed): Method {
  const { additionalProperties, patternProperties } = schema ?? {}
  return {
    name,
    summary,
    parameters: parametersIn(schema ?? {}),
    hasNoOthers: additionalProperties === false && patternProperties === undefined,
    largeReplies: false,
    publishes: false,
    isOfPlugin: false,
    workers,
  }
}
