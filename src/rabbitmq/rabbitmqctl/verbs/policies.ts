/** Policies and operator policies. */
import { misuse, unavailable } from '../call.ts'
import { demand, fields, listing, noVhost, pathOf, readInVhost, type Verb, type VerbCall } from './verb.ts'

const COLUMNS = {
  ...fields('vhost', 'name', 'pattern', 'apply-to'),
  definition: ({ definition }: { definition?: unknown }) => JSON.stringify(definition),
  priority: 'priority',
}

const setting = (kind: string, what: string): Verb => ({
  operands: [3, 3],
  banner: ({ operands: [name, pattern, definition], flags: { priority = '0' }, vhost }) =>
    `Setting ${what} "${name}" for pattern "${pattern}" to "${definition}" with priority "${priority}" for vhost "${vhost}" ...`,
  run: (call) => setPolicy(call, kind),
})

const clearing = (kind: string, what: string): Verb => ({
  operands: [1, 1],
  banner: ({ operands: [name], vhost }) => `Clearing ${what} "${name}" on vhost "${vhost}" ...`,
  async run({ api, operands: [name = ''], vhost }) {
    await demand(api('DELETE', pathOf(kind, vhost, name)), unavailable('Parameter does not exist'))
  },
})

const list = (kind: string, what: string): Verb =>
  listing({
    banner: ({ vhost }) => `Listing ${what} for vhost "${vhost}" ...`,
    columns: COLUMNS,
    read: (call) => readInVhost(call, pathOf(kind, call.vhost)),
  })

export const POLICY_VERBS: Readonly<Record<string, Verb>> = {
  set_policy: setting('policies', 'policy'),
  clear_policy: clearing('policies', 'policy'),
  list_policies: list('policies', 'policies'),
  set_operator_policy: setting('operator-policies', 'operator policy override'),
  clear_operator_policy: clearing('operator-policies', 'operator policy'),
  list_operator_policies: list('operator-policies', 'operator policy overrides'),
}

async function setPolicy({ api, operands, flags, vhost }: VerbCall, kind: string): Promise<undefined> {
  const [name = '', pattern, json = ''] = operands
  const { priority = '0', 'apply-to': applyTo = 'all' } = flags
  if (!/^-?\d+$/.test(priority)) throw misuse('--priority must be a whole number')
  const body = { pattern, definition: parseDefinition(json), priority: Number(priority), 'apply-to': applyTo }
  await demand(api('PUT', pathOf(kind, vhost, name), body), noVhost(vhost))
}

function parseDefinition(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch (error) {
    throw unavailable(`Could not parse JSON document: ${(error as Error).message}`)
  }
}
