/** Turns `default_users` and `default_policies` into entries of a definitions file. */
import { readPattern } from '../../amqp/listener/access/patterns.ts'
import { parseDefinitions } from '../../amqp/listener/definitions/parse.ts'
import { Refusal } from '../../amqp/listener/wire/refusal.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Environment } from '../../platform/config/config.ts'
import type { RabbitConf } from '../../platform/config/rabbitmq-conf.ts'
import type { Data } from '../../protocol/envelope.ts'
import { definedUsers, definedVhosts } from './defined.ts'
import type { Note, Settings } from './read.ts'
import { PART } from './rows.ts'
import { whyNoDefaultPolicies } from './upgrade/default-policies.ts'

const SEED = new RegExp(`^(default_users|default_policies\\.operator)\\.(${PART})\\.(.+)$`)
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 6e4, h: 36e5, d: 864e5, w: 6048e5, f: 12_096e5 }

type Seed = { name: string; isUser: boolean; label: string; fields: Record<string, string> }
type Entries = NonNullable<RabbitConf['entries']>

export function seededEntries(settings: Settings, env: Environment, note: Note): Pick<RabbitConf, 'entries'> {
  const seeds = findSeeds(settings)
  if (seeds.length === 0) return {}
  const [vhosts, users] = [definedVhosts(env), definedUsers(env)]
  const all: Entries = { users: [], permissions: [], parameters: [] }
  for (const seed of seeds) {
    const whyNot = seed.isUser
      ? users.includes(seed.name) && 'that user is defined elsewhere'
      : whyNoDefaultPolicies(env)
    const entries = whyNot || checked(seed, vhosts)
    if (typeof entries === 'string') note(`${seed.label} has no effect, because ${entries}`)
    else for (const section of ['users', 'permissions', 'parameters'] as const) all[section].push(...entries[section])
  }
  return Object.values(all).flat().length > 0 ? { entries: all } : {}
}

function findSeeds(settings: Settings): Seed[] {
  const seeds = new Map<string, Seed>()
  for (const { key, value, where } of settings.values()) {
    const [, kind, name, field] = SEED.exec(key) ?? []
    if (name === undefined) continue
    const id = `${kind}.${name}`
    if (!seeds.has(id))
      seeds.set(id, {
        name: name.replaceAll('\\.', '.'),
        isUser: kind === 'default_users',
        label: `${where}: ${id}`,
        fields: {},
      })
    seeds.get(id)!.fields[field!] = value
  }
  return [...seeds.values()]
}

/**
 * @returns why not, if the listener would not take them
 * @throws {StartError} for a user that is wrong, because a cluster without it might need no login
 */
function checked(seed: Seed, vhosts: readonly string[]): Entries | string {
  const wrong = (why: string): string => {
    if (seed.isUser) throw new StartError(`${seed.label} cannot be defined, because ${why}`)
    return why
  }
  try {
    const matching = vhosts.filter(readPattern(seed.fields.vhost_pattern ?? '.*'))
    if (matching.length === 0) return 'no virtual host matches it'
    if (seed.isUser && seed.fields.password === undefined) return 'it has no password'
    if (/^(encrypted:|$)/.test(seed.fields.password ?? 'none')) return wrong('its password is empty or encrypted')
    const entries = (seed.isUser ? userEntries : policyEntries)(seed, matching)
    const [problem] = parseDefinitions({ ...entries, vhosts: matching.map((name) => ({ name })) }).problems
    return problem === undefined ? entries : wrong(`of a problem in ${problem}`)
  } catch (error) {
    if (error instanceof Refusal) return wrong(`of its vhost_pattern: ${error.why}`)
    throw error
  }
}

function userEntries({ name, fields }: Seed, vhosts: readonly string[]): Entries {
  const { password, tags = '', configure = '.*', write = '.*', read = '.*' } = fields
  const permissions = vhosts.map((vhost) => ({ user: name, vhost, configure, write, read }))
  return { users: [{ name, password, tags }], permissions, parameters: [] }
}

function policyEntries({ name, fields }: Seed, vhosts: readonly string[]): Entries {
  const definition: Data = {}
  for (const key of ['expires', 'message_ttl', 'max_length', 'delivery_limit'])
    if (fields[key] !== undefined) definition[key.replace('_', '-')] = numberOf(fields[key])
  const value = { pattern: fields.queue_pattern ?? '.*', 'apply-to': fields.apply_to ?? 'all', definition }
  const parameters = vhosts.map((vhost) => ({ vhost, component: 'operator_policy', name, value }))
  return { users: [], permissions: [], parameters }
}

/** A number, or a duration such as `1h30m` in ms. Any other text stays as it is, and is then refused. */
function numberOf(text: string): number | string {
  if (/^\d+$/.test(text)) return Number(text)
  const parts = [...text.matchAll(/(\d+(?:\.\d+)?)(ms|[smhdwf])/g)]
  if (text === '' || parts.map(([part]) => part).join('') !== text) return text
  return Math.ceil(parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNIT_MS[unit!]!, 0))
}
