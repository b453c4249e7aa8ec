/** Errors in the direct connections of a node's server: with its broker, and with its listener. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, program: string, find: string, replace: string]

const ROWS: readonly Row[] = [
  ['the broker is not told of the end', 'polling', 'broker.onClose(end)', ''],
  ['requests that were read count as unsent', 'hungConsumer', 'end.unsent -= sizeOf(frames)', ''],
  ["the broker's queue is not sent when there is room", 'hungConsumer', 'broker.onDrained()', ''],
]

const OF_BROKER: readonly Mutant[] = ROWS.map(([name, program, find, replace]) => ({
  name: `direct: ${name}`,
  profile: `amqp ${program}, direct`,
  seeds: 40,
  file: 'platform/net/direct.js',
  find,
  replace,
}))

const LINK = 'amqp/listener/link/direct.js'
const TURNS = 'amqp/listener/turns.js'
const TAKES = 'amqp/listener/queues/takes.js'
const ADDITIONS = 'amqp/listener/queues/additions.js'
const OUTCOMES = 'amqp/listener/queues/outcomes.js'
const MEMORY = 'amqp/listener/queues/queue-memory.js'
const RECENT = 'amqp/listener/queues/recent-messages.js'
const WATCHES = 'server/queues/listeners/watches.js'

const linked = (name: string, file: string, find: string, replace: string): Mutant => {
  return { name, profile: 'amqp steady, linked', seeds: 60, file, find, replace }
}

export const DIRECT_MUTANTS: readonly Mutant[] = [
  ...OF_BROKER,
  {
    name: 'D55: messages that a full socket has not taken stay leased',
    profile: 'amqp hungConsumer',
    seeds: 40,
    file: 'amqp/listener/queues/queue.js',
    find: 'at = next; at < entries.length',
    replace: 'at = next; false',
  },
  linked('D35: a request falls back with a new id', TURNS, '{ id, isCopy', '{ isCopy'),
  linked('D35: a request without an answer never falls back', LINK, 'this.#end(attempt, null)', 'void 0'),
  linked('D36: a watch never finds work', WATCHES, 'waitMs <= 0', 'false'),
  linked(
    'D37: a take that is under way can be ended, so that the next one begins beside it',
    TAKES,
    "if (take.stage !== 'idle' && take.stage !== 'due')",
    'if (false)',
  ),
  linked('D54: a lease that is received stays unknown', TAKES, 'this.known = lease || this.known', 'this.known = 0'),
  linked(
    'D53: a list is sent in the wrong order',
    ADDITIONS,
    'gathered.splice(0, count)',
    'gathered.splice(0, count).reverse()',
  ),
  linked('D53: the next list is never sent', ADDITIONS, 'this.#again.length + this.#gathered.length > 0', 'false'),
  linked('D53: the next outcomes are never sent', OUTCOMES, 'this.isDue || this.#halves.length > 0', 'false'),
  linked('D54: a take waits for a line that has fallen back', TURNS, 'onTaken?.(undefined)', ''),
  linked(
    'D54: a lease without its messages becomes known',
    TAKES,
    'if (this.#memory.completeFromMemory(',
    'this.known = taken?.lease ?? this.known; if (this.#memory.completeFromMemory(',
  ),
  linked('D38: a job is delivered with the message of another', MEMORY, 'list[index]', 'list[0]'),
  linked('D38: recent messages have no limit', RECENT, 'this.bytes + bytes > this.#limit', 'false'),
  linked('D38: recent messages never leave the memory', RECENT, 'until <= now', 'false'),
]
