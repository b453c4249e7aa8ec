/** The virtual hosts of one term: `/`, those that are defined or stored, and those with routes from an earlier term. */

import { type Login, mayOpen } from './access/logins.ts'
import { Common, type TermOptions } from './common.ts'
import { saveMissing } from './definitions/apply.ts'
import { StoredDefinitions } from './definitions/stored/stored.ts'
import { expireInheritedMessages } from './queues/inherited.ts'
import { watchForNativeChanges } from './queues/native-changes.ts'
import type { Queue } from './queues/queue.ts'
import { isQuorum } from './queues/settings.ts'
import { describeMode, modeOf } from './queues/versions.ts'
import { BINDINGS_PER_TICK } from './routing/exchanges.ts'
import { ROOT, type Saved } from './saved.ts'
import type { Term } from './term.ts'
import { Vhost } from './vhost.ts'
import { clearVhost } from './vhost-removal.ts'
import { refuse } from './wire/refusal.ts'

/** A line of the log names at most this many queues. */
const MOST_NAMED = 20

function byVhost<Route extends Saved>(routes: readonly Route[]): Map<string, Route[]> {
  const groups = new Map<string, Route[]>(routes.map(({ vhost = ROOT }) => [vhost, []]))
  for (const route of routes) groups.get(route.vhost ?? ROOT)!.push(route)
  return groups
}

export class Vhosts {
  readonly common: Common
  readonly byName = new Map<string, Vhost>()
  readonly root: Vhost
  readonly stored: StoredDefinitions

  constructor(term: Term, options: TermOptions) {
    this.common = new Common(term, options)
    this.root = this.#add(ROOT)
    this.stored = new StoredDefinitions(this.common, {
      expect: async (name, policies) => this.byName.get(name)?.expectPolicies(policies),
      change: (name, rules) => (this.byName.get(name) ?? this.#add(name)).changeRules(rules),
      delete: (name) => this.#delete(name),
    })
  }

  get queues(): Queue[] {
    return [...this.byName.values()].flatMap(({ queues }) => [...queues.values()])
  }

  /** Reads what earlier terms have saved, and adds what the definitions have besides. */
  async load(): Promise<void> {
    const { term, saved, replicated, choices, options } = this.common
    await term.readStanding()
    const all = await saved.read()
    await this.stored.load(all, new Set(all.map(({ vhost = ROOT }) => vhost)))
    for (const name of this.stored.vhostNames)
      await (this.byName.get(name) ?? this.#add(name)).changeRules(this.stored.rulesOf(name))
    await choices.start([...this.byName.values()].flatMap(({ defined }) => defined.policies))
    const owners = all.flatMap((route) => ('owners' in route && route.owners) || [])
    await options.owners?.untilKnown(owners, term.ended)
    const [routes, queues] = [byVhost(all), byVhost(await replicated.load(all))]
    const hosts = [...this.byName.values()].map((vhost) => ({
      vhost,
      routes: routes.get(vhost.name) ?? [],
      queues: queues.get(vhost.name) ?? [],
    }))
    // D15: no queue runs before this, because a policy may send its dead letters along new routes.
    await saved.inAnyOrder(() => saveMissing(this.common, hosts))
    const dangling: Saved[][] = []
    let inTick = 0
    const endsTick = (work: number): boolean => {
      inTick += work
      if (inTick < BINDINGS_PER_TICK) return false
      inTick = 0
      return true
    }
    for (const { vhost, routes, queues } of hosts) dangling.push(await vhost.load(routes, queues, endsTick))
    this.#logOtherRules()
    void watchForNativeChanges(term, () => this.queues)
    void expireInheritedMessages(this.queues, term.ended)
    await saved.remove(dangling.flat())
    await this.stored.finishDeletions()
  }

  /** @throws {Refusal} */
  open(name: string, login: Login): Vhost {
    const vhost = this.byName.get(name)
    if (vhost === undefined || vhost.deleted.aborted)
      refuse('NOT_ALLOWED', `vhost ${name} not found; name it in RABBITMQ_DEFAULT_VHOST or in AMQP_DEFINITIONS`)
    if (mayOpen(login, name)) return vhost
    const why = login.owner === undefined ? '' : `; a key may open only ${ROOT}`
    return refuse('NOT_ALLOWED', `access to vhost '${name}' refused for user '${login.user}'${why}`)
  }

  /** Call this before the listener closes its connections, so that no durable queue goes with its last consumer. */
  keepQueues(): void {
    for (const vhost of this.byName.values()) vhost.keepQueues()
  }

  /** Messages that are still in a prefetch buffer at the end of the term count as delivered. */
  releasePrefetched(): Promise<unknown> {
    return Promise.all(this.queues.map(({ store }) => store.releasePrefetched()))
  }

  /** For the end of the term. */
  close(): void {
    for (const queue of this.queues) queue.close()
  }

  #logOtherRules(): void {
    const { rules, options } = this.common
    const others = this.queues.filter(({ declared }) => isQuorum(declared) && modeOf(declared) !== rules)
    if (others.length === 0) return
    const names = others
      .slice(0, MOST_NAMED)
      .map(({ name, vhost, declared }) => `'${name}' in vhost '${vhost}' (${describeMode(modeOf(declared))})`)
    options.warn('quorum queues keep the rules of another version until they are deleted', {
      chosen: describeMode(rules),
      queues: others.length,
      first: names.join(', '),
    })
  }

  async #delete(name: string): Promise<void> {
    const vhost = this.byName.get(name)
    if (vhost !== undefined) await clearVhost(vhost)
    this.byName.delete(name)
  }

  #add(name: string): Vhost {
    const vhost = new Vhost(name, this.common)
    this.byName.set(name, vhost)
    return vhost
  }
}
