/** What a login may see. RabbitMQ's tags decide for a defined user. Others see what they could use over AMQP. */
import { type Login, mayManageUsers, mayOpen } from '../access/logins.ts'
import { REPLY_TO } from '../channels/context.ts'
import type { Queue } from '../queues/queue.ts'
import { isHidden } from '../queues/role.ts'
import type { Vhost } from '../vhost.ts'
import type { Vhosts } from '../vhosts.ts'
import { accessRefused, notAuthorised, notFound } from './errors.ts'

const TAGS = ['management', 'policymaker', 'monitoring', 'administrator']

export const tagsOf = ({ defined, owner }: Login): readonly string[] =>
  defined?.tags ?? [owner === undefined ? 'administrator' : 'management']

export const isManagementUser = (login: Login): boolean => tagsOf(login).some((tag) => TAGS.includes(tag))

export class Viewer {
  readonly login: Login
  /** Whether it sees the names, totals, connections and consumers of all virtual hosts. */
  readonly isMonitor: boolean
  readonly isAdministrator: boolean
  readonly isPolicymaker: boolean
  readonly #isOperator: boolean
  readonly #vhosts: Vhosts

  /** @param isOperator whether it has the cluster's key  @throws {HttpError} */
  constructor(login: Login, vhosts: Vhosts, isOperator = false) {
    const tags = tagsOf(login)
    if (!isManagementUser(login)) throw notAuthorised('Not management user')
    this.login = login
    this.isAdministrator = tags.includes('administrator')
    this.isMonitor = this.isAdministrator || tags.includes('monitoring')
    this.isPolicymaker = this.isAdministrator || tags.includes('policymaker')
    this.#isOperator = isOperator
    this.#vhosts = vhosts
  }

  /** @throws {HttpError} */
  demandAdministrator(): void {
    if (!this.isAdministrator) throw notAuthorised('Not administrator user')
  }

  /** For users, permissions and changes of virtual hosts (D48). @throws {HttpError} */
  demandUserManager(): void {
    this.demandAdministrator()
    if (!this.#isOperator && !mayManageUsers(this.login))
      throw accessRefused('only a defined user with the tag administrator may manage users; or use rabbitmqctl')
  }

  /** As in RabbitMQ, only `rabbitmqctl` and definitions change or delete a user with the tag `protected`. */
  mayChangeUser(name: string): boolean {
    return this.#isOperator || this.#vhosts.stored.users.get(name)?.tags.includes('protected') !== true
  }

  get listedVhosts(): Vhost[] {
    return [...this.#vhosts.byName.values()].filter((vhost) => this.isMonitor || this.mayLookInto(vhost))
  }

  mayLookInto({ name }: Vhost): boolean {
    return this.isAdministrator || mayOpen(this.login, name)
  }

  /** @throws {HttpError} */
  vhost(name: string): Vhost {
    const vhost = this.#vhosts.byName.get(name)
    if (vhost === undefined) throw notFound()
    if (!this.mayLookInto(vhost)) throw notAuthorised('User not authorised to access virtual host')
    return vhost
  }

  /** @throws {HttpError} */
  queue(vhost: string, name: string): Queue {
    const queue = this.vhost(vhost).queues.get(name)
    if (queue === undefined || !this.sees(queue)) throw notFound()
    return queue
  }

  /** @throws {HttpError} for the virtual host */
  findsExchange(vhost: string, name: string): boolean {
    const { exchanges } = this.vhost(vhost)
    return name === '' || (exchanges.get(name) !== undefined && this.sees({ name }))
  }

  /** Without a name, all that it may look into. @throws {HttpError} */
  vhostsNamed(name: string | undefined): Vhost[] {
    return name === undefined ? this.listedVhosts.filter((one) => this.mayLookInto(one)) : [this.vhost(name)]
  }

  /** The listed virtual hosts with this name, or all of them. @throws {HttpError} if the name is unknown */
  listedVhostsNamed(name: string | undefined): Vhost[] {
    if (name !== undefined && !this.#vhosts.byName.has(name)) throw notFound()
    return this.listedVhosts.filter((one) => name === undefined || one.name === name)
  }

  /** Whether it sees the connections of this user. */
  seesUser(user: string): boolean {
    return this.isMonitor || user === this.login.user
  }

  /** In RabbitMQ, direct replies and delays pass through no queue. */
  sees({ name }: { name: string }): boolean {
    return !isHidden(name) && !name.startsWith(REPLY_TO) && this.login.guard?.allowsAny(name) !== false
  }

  queuesOf(vhosts: readonly Vhost[]): Queue[] {
    return vhosts.flatMap(({ queues }) => [...queues.values()].filter((queue) => this.sees(queue)))
  }
}
