/**
 * Divides the memory of a process among the server's jobs and the budgets for messages on their way, so that clients
 * can fill all of them at once. A single message that is larger than its budget passes alone.
 */
import { totalmem } from 'node:os'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { CONTAINER_BYTES, fitMemory } from './memory.ts'

const MIB = 1 << 20

/** `usual` applies with ample memory, and `least` in the smallest container. Each byte may take `peak` bytes. */
type Budget = { role: 'listener' | 'broker' | 'console'; usualMib: number; leastMib: number; peak?: number }

export const BUDGETS = {
  /** Dead letters may take half as much again, and small queues an eighth. */
  amqpMessages: { role: 'listener', usualMib: 256, leastMib: 5.5, peak: 1.625 },
  amqpUnacked: { role: 'listener', usualMib: 512, leastMib: 4 },
  /** The largest message must fit. Connections are closed at twice the budget. */
  amqpBuffers: { role: 'listener', usualMib: 128, leastMib: 18, peak: 2 },
  /** These bytes also count in the buffers, or as messages. */
  amqpArriving: { role: 'listener', usualMib: 32, leastMib: 1, peak: 0 },
  amqpFetched: { role: 'listener', usualMib: 32, leastMib: 1 },
  amqpRecent: { role: 'listener', usualMib: 16, leastMib: 0.5 },
  amqpRequests: { role: 'listener', usualMib: 64, leastMib: 0.5 },
  /** The large values of calls to `compasso.rpc`. */
  amqpLarge: { role: 'listener', usualMib: 64, leastMib: 0.5 },
  /** The body counts in the buffers. Its text and its values come on top. */
  amqpImport: { role: 'listener', usualMib: 32, leastMib: 1, peak: 3 },
  unanswered: { role: 'broker', usualMib: 32, leastMib: 2 },
  /** One service may use half, which must hold the largest request. */
  rpcCalls: { role: 'broker', usualMib: 32, leastMib: 2 },
  rpcReplies: { role: 'broker', usualMib: 32, leastMib: 1 },
  parked: { role: 'broker', usualMib: 16, leastMib: 0.5 },
  unsentReplies: { role: 'broker', usualMib: 32, leastMib: 1 },
  httpBodies: { role: 'console', usualMib: 16, leastMib: 1 },
  httpReplies: { role: 'console', usualMib: 16, leastMib: 1 },
  httpLarge: { role: 'console', usualMib: 64, leastMib: 1 },
} as const satisfies Record<string, Budget>
export type BudgetName = keyof typeof BUDGETS

export const usualBudget = (name: BudgetName): number => BUDGETS[name].usualMib * MIB

/** The largest AMQP message or HTTP value. It passes its budget alone, and is copied several times on its way. */
export const LARGEST_BYTES: number = fitMemory(16 * MIB, 4 * MIB)

/** How a refusal ends if only a small container causes it. */
export const MORE_MEMORY = 'give the broker 512 MiB of memory (see CHANGELOG.md#little-memory)'

/**
 * What a busy process needs for its code, its garbage, the id window and the thread of a compaction. In a node, this
 * includes LEAST_STATE_BYTES.
 */
export const baseBytesOf = (limitBytes: number): number => 160 * MIB + limitBytes / 8

/** For the jobs and names of the smallest node, and of the smallest server without other roles. */
export const LEAST_STATE_BYTES = 24 * MIB
const LEAST_SERVER_STATE_BYTES = 64 * MIB

/** With this much more than the budgets, a node of 512 MiB holds a million names and all jobs that it may load. */
const STATE_LEAD_BYTES = 80 * MIB

const IS_NODE = 'compasso: all roles share the memory'

/** A node calls this before it starts its roles and threads. */
export const shareMemoryAmongRoles = (): void => setEnvironmentData(IS_NODE, true)

const sumOf = (budgets: Budget[], size: 'leastMib' | 'usualMib'): number =>
  MIB * budgets.reduce((sum, budget) => sum + budget[size] * (budget.peak ?? 1), 0)

const spareOf = (limitBytes: number, budgets: Budget[]): number =>
  Math.max(0, limitBytes - baseBytesOf(limitBytes) - sumOf(budgets, 'leastMib'))

/** The server's jobs and names get two thirds of a node's spare memory until they have their lead, and then half. */
function divideNode(limitBytes: number): { state: number; budgets: number } {
  const spare = spareOf(limitBytes, Object.values(BUDGETS))
  const budgets = (spare - Math.min(spare / 3, STATE_LEAD_BYTES)) / 2
  return { state: spare - budgets, budgets }
}

/** Each budget gets its least size, and all get the same part of the rest of their usual size. */
export function divideMemory(name: BudgetName, limitBytes: number, isNode: boolean): number {
  const own: Budget = BUDGETS[name]
  const rivals = Object.values<Budget>(BUDGETS).filter(({ role }) => isNode || role === own.role)
  const spare = isNode ? divideNode(limitBytes).budgets : spareOf(limitBytes, rivals)
  const part = Math.min(1, spare / (sumOf(rivals, 'usualMib') - sumOf(rivals, 'leastMib')))
  return Math.floor(MIB * (own.leastMib + part * (own.usualMib - own.leastMib)))
}

/** What a server's jobs and names may take. */
export const stateBytesOf = (limitBytes: number, isNode: boolean): number =>
  isNode ? LEAST_STATE_BYTES + divideNode(limitBytes).state : LEAST_SERVER_STATE_BYTES + spareOf(limitBytes, [])

const ownLimit = (): number => Math.min(CONTAINER_BYTES, totalmem())
const isInNode = (): boolean => getEnvironmentData(IS_NODE) === true

/** The same for this process. Do not call it while modules load. */
export const fitState = (): number => stateBytesOf(ownLimit(), isInNode())

const fitted = new Map<BudgetName, number>()

/**
 * A budget of this process, in bytes. Do not call it while modules load, when a node has yet to say that it is one.
 * @param most a lower limit of the caller's own
 */
export function fitBudget(name: BudgetName, most: number = usualBudget(name)): number {
  if (!fitted.has(name)) fitted.set(name, divideMemory(name, ownLimit(), isInNode()))
  return Math.min(most, fitted.get(name)!)
}
