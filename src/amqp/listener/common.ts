/** What all virtual hosts of a term have in common: the budgets, the counts for limits, and the stored routes. */

import { fitBudget } from '../../platform/base/budgets.ts'
import type { RabbitConf } from '../../platform/config/rabbitmq-conf.ts'
import type { Audit } from '../../platform/logger/audit.ts'
import type { ThrottledWarn } from '../../platform/logger/throttled-warnings.ts'
import type { Owners } from './access/owners.ts'
import { Budget } from './budget.ts'
import { Buffers } from './buffers.ts'
import { HeldAcks } from './channels/held-acks.ts'
import type { VhostDefinition } from './definitions/definitions.ts'
import type { HashSeals } from './definitions/stored/format.ts'
import type { Settings } from './definitions/stored/merge.ts'
import { LargeBodies } from './large/bodies.ts'
import { fitBodyBytes, LISTENER_LIMITS } from './limits.ts'
import { MessageMemory } from './message-memory.ts'
import type { Answers } from './own/requests.ts'
import { ReplicatedQueues } from './queues/replicated.ts'
import { type CompatibilityMode, DEFAULT_VERSION, modeOfVersion } from './queues/versions.ts'
import { SavedRoutes } from './saved.ts'
import type { Term } from './term.ts'
import type { LogUnknown } from './unknown-arguments.ts'
import { Unread } from './unread.ts'
import { OpenChoices } from './upgrade/open-choices.ts'

export type TermOptions = {
  /** The listener takes jobs under this name. */
  name: string
  warn: ThrottledWarn
  audit?: Audit
  logUnknown?: LogUnknown
  answers: Answers
  /** Missing if clients need no keys. */
  owners?: Owners
  /** The queues, exchanges and bindings of the definitions file. */
  defined?: ReadonlyMap<string, VhostDefinition>
  /** The users, virtual hosts, permissions and policies of that file and of the variables. */
  settings?: Settings
  hashSeals?: HashSeals
  /** The version of RabbitMQ that the settings name. */
  version?: string | undefined
  isOfNode?: boolean
  /** The default time limit for acks; 0 is none. */
  consumerTimeoutMs?: number
  conf?: RabbitConf | undefined
}

export class Common {
  /** For the messages in memory queues, and those on their way to the cluster. */
  readonly memory = new MessageMemory(fitBudget('amqpMessages', LISTENER_LIMITS.memoryBytes))
  /** For unacked messages of replicated queues, which are kept if they may become dead letters. */
  readonly unacked = new Budget(fitBudget('amqpUnacked', LISTENER_LIMITS.unackedBytes))
  readonly buffers = new Buffers()
  readonly unread = new Unread()
  readonly heldAcks = new HeldAcks()
  readonly choices: OpenChoices = new OpenChoices(this)
  /** `dropping` are the queues that are dropping what is too many or too old. */
  readonly totals = { exchanges: 0, bindings: 0, memoryQueues: 0, dropping: 0 }
  readonly term: Term
  readonly options: TermOptions
  /** The version of RabbitMQ that it follows. It is final before the term has any queue or policy. */
  version: string
  readonly bodies: LargeBodies
  readonly saved: SavedRoutes
  readonly replicated: ReplicatedQueues
  readonly #begunAt = performance.now()

  constructor(term: Term, options: TermOptions) {
    this.term = term
    this.options = options
    this.version = options.version ?? DEFAULT_VERSION
    this.bodies = new LargeBodies(term, this.memory, this.buffers)
    this.saved = new SavedRoutes(term)
    this.replicated = new ReplicatedQueues(term, this.saved, options.warn)
  }

  /** Those of new quorum queues. */
  get rules(): CompatibilityMode {
    return modeOfVersion(this.version)
  }

  /** Of a message that a client publishes. */
  get maxBodyBytes(): number {
    return fitBodyBytes(this.options.conf?.bodyBytes)
  }

  /** Whether the clients of the previous term may still be connecting again. */
  get awaitsClients(): boolean {
    return performance.now() - this.#begunAt < LISTENER_LIMITS.reconnectMs
  }
}
