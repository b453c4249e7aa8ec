/** Errors in the listener and its fences, which the ledger of sim/amqp must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, program: string, file: string, find: string, replace: string]

const QUEUES = 'amqp/listener/queues'
const CHANNELS = 'amqp/listener/channels'
const ACCESS = 'amqp/listener/access'
const DEFINITIONS = 'amqp/listener/definitions'
const DELAYS = `${QUEUES}/delays.js`
const STORE = `${QUEUES}/cluster-store.js`
const LETTERS = `${QUEUES}/letter-sender.js`
const STOCK = `${QUEUES}/prefetch-buffer.js`
const AHEAD = 'client/queues/lease/prefetch.js'
const FENCES = 'services/queues/listeners/fences.js'

const ROWS: readonly Row[] = [
  [
    'a long text is a view of a buffer that is used again',
    'largeMessages',
    `${QUEUES}/jobs.js`,
    'Buffer.from(bytes.subarray(contentAt(bytes, start), end))',
    'bytes.subarray(contentAt(bytes, start), end)',
  ],
  [
    'a long text is stored without its last byte',
    'largeMessages',
    `${QUEUES}/jobs.js`,
    'new Utf8Text(body)',
    'new Utf8Text(body.subarray(0, -1))',
  ],
  ['a queue expires before its messages', 'delays', `${QUEUES}/disuse.js`, 'this.#isDueFirst(head, period)', 'false'],
  [
    'properties must fit the meta of a native job',
    'republishing',
    `${QUEUES}/jobs.js`,
    'LIMITS.listenerMeta',
    'LIMITS.meta',
  ],
  [
    'a consumer that has lost a race gets no claim',
    'sharedPrefetch',
    `${CHANNELS}/consuming.js`,
    'this.#shared.claims.add(consumer)',
    'void 0',
  ],
  ['the lease of a late take stays', 'polling', FENCES, 'lastTake.n > known', 'false'],
  [
    'expiry stops at a message with a priority',
    'priorities',
    `${QUEUES}/native-queue.js`,
    'known: this.#known, ...fences',
    'known: this.#known, ...fences, upto: fences.peek && this.made + 30',
  ],
  [
    'the clock that is furthest ahead decides a TTL',
    'polling',
    'amqp/listener/ages.js',
    'Math.min(this.#ownOffset, ...',
    'Math.max(this.#ownOffset, ...',
  ],
  ['a commit ignores a refused message', 'transactions', `${CHANNELS}/channel.js`, 'failure ??= why', 'void why'],
  ['at-least-once is ignored', 'fullTarget', `${QUEUES}/settings.js`, "=== 'at-least-once'", "=== 'never'"],
  [
    'the headers of a dead letter count for the limit',
    'largeMessages',
    `${QUEUES}/jobs.js`,
    'body.length > most &&',
    'body.length + message.raw.length > most &&',
  ],
  [
    'a busy consumer switches TTL and length off',
    'backlog',
    `${QUEUES}/queue.js`,
    'if (hasMore)',
    'if (this.consumers.credit(1) === 0)',
  ],
  ['the copies of a large dead letter have no dedupe', 'largeMessages', LETTERS, 'copy.dedupe =', 'void'],
  [
    'a channel gets a message for each of its queues',
    'sharedChannel',
    'amqp/listener/vhost.js',
    'queues.length < 2',
    'true',
  ],
  ['a native worker does not count as use', 'sharedQueue', FENCES, 'watch?.isUsed', 'false'],
  ['a queue is known by its name alone', 'replacedQueue', FENCES, 'made != null && made !== queue.since', 'false'],
  [
    'the sweep ignores native messages',
    'reusedNames, mixed',
    `${QUEUES}/replicated.js`,
    "typeof last === 'string'",
    'true',
  ],
  ['a commit ignores the limit on memory', 'fanOut', `${CHANNELS}/channel.js`, 'context.link.throttle()', 'null'],
  ['a get overtakes a publish', 'readBack', `${CHANNELS}/channel.js`, 'work.additions', 'work.others.settled'],
  ['a held ack is never sent', 'delays', `${CHANNELS}/held-acks.js`, 'this.#resolve();', ''],
  ['a count overtakes a reject', 'readBack', `${CHANNELS}/channel.js`, 'work.others.settled', 'null'],
  ['a message is refused for its priority', 'priorities', `${QUEUES}/outbox.js`, "=== 'no_memory'", "=== 'never'"],
  ['an erased job gets a dead letter', 'retries', `${QUEUES}/forwarder.js`, "fate === 'dropped' &&", ''],
  [
    'an ack overtakes an earlier publish',
    'republishing',
    `${CHANNELS}/consuming.js`,
    'this.#channel.link.storing.settled',
    'null',
  ],
  [
    'one channel may hold all unacked bytes',
    'hungConsumer',
    'amqp/listener/budget.js',
    'held < this.limit - this.#used',
    'this.#used < this.limit / 2',
  ],
  ['the deaths before a publish make a cycle', 'delays', `${QUEUES}/dead-letters.js`, '!old.has(one)', 'true'],
  ['a new term looks for no spent messages', 'poison', `${QUEUES}/queue.js`, 'await this.#deaths.dropSpent()', ''],
  ['a stock overtakes a requeue', 'soleGetter', STORE, 'this.#prefetched.noteReturn(answered)', ''],
  ['a stock is not counted', 'soleGetter', STORE, 'return this.#prefetched.release()', 'return null'],
  ['a stock overtakes a priority', 'soleGetter', STORE, '!forbidsStock(settings)', 'true'],
  ['a stock that is released is redelivered', 'soleGetter', STORE, "{ how: 'released' }", "{ how: 'requeued' }"],
  ['a stock hides new messages from a count', 'soleGetter', STORE, 'this.#prefetched.noteAdded(numbers)', ''],
  ['a stock is overtaken on its way back', 'soleGetter', STOCK, 'await this.#releases.settled', ''],
  ['a stock outlives a native purge', 'soleGetter', 'services/queues/purge.js', '= lease.isOfTerm', '= false'],
  [
    'a stock outlasts the answer to a purge',
    'soleGetter',
    'server/queues/write-replies.js',
    'answer, STOCK_VALID_MS',
    'answer, 0',
  ],
  ['a stock is forgotten', 'quickConsumers', STOCK, 'this.#source.release(entry)', 'Promise.resolve()'],
  ['a stock of a worker needs no places', 'quickWorkers', AHEAD, 'Math.min(slots, this.size)', 'this.size'],
  ['a stock of a worker is forgotten', 'quickWorkers', AHEAD, 'this.#onRelease(job)', 'void job'],
  ['a dormant queue misses a native job', 'quietQueue, dormant', `${QUEUES}/dormancy.js`, 'void this.#poll()', ''],
  [
    'a dormant queue is not listed once it has been empty',
    'quietQueue, dormant',
    'services/queues/feed.js',
    'noteChange(state.queues, queue)',
    'state.queues.activity.changed.add(queue)',
  ],
  ['drops are not counted', 'delays', `${QUEUES}/queue.js`, 'counts.dropped[reason]++', ''],
  ['a large body is overtaken on its channel', 'delays, pieces', STORE, 'this.#lanes.isBusy(sender)', 'false'],
  ['a large body is confirmed after its upload has ended', 'polling, pieces', STORE, 'reject(error)', 'resolve()'],
  [
    'a large body is missing in a dead letter in memory',
    'readBack, pieces',
    LETTERS,
    'onBody?.(whole.message.body)',
    '',
  ],
  [
    'a large body that nobody takes stays leased',
    'sharedPrefetch, pieces',
    `${QUEUES}/large-delivery.js`,
    'if (isDelivered)',
    'if (true)',
  ],
  [
    'users: guest stays beside defined users',
    'virtualHosts',
    `${ACCESS}/logins.js`,
    "user === 'guest' && users.size > 0",
    'false',
  ],
  ['users: any virtual host is open', 'virtualHosts', 'amqp/listener/vhosts.js', 'mayOpen(login, name)', 'true'],
  ['users: an empty permission allows all', 'virtualHosts', `${DEFINITIONS}/entries.js`, "source || '^$'", 'source'],
  [
    'vhosts: two share a native queue',
    'virtualHosts',
    `${QUEUES}/replicated.js`,
    'openNative(this.#term, name,',
    'openNative(this.#term, named.name,',
  ],
  [
    'vhosts: two share a route',
    'virtualHosts',
    'amqp/listener/saved.js',
    'fullName({ ...saved, name: identity })',
    'identity',
  ],
  [
    'definitions: queues run before the file is applied',
    'newPolicy',
    'amqp/listener/vhosts.js',
    'await saved.inAnyOrder',
    'void saved.inAnyOrder',
  ],
  [
    'definitions: the weakest policy applies',
    'virtualHosts',
    `${DEFINITIONS}/policies.js`,
    'b.priority - a.priority',
    '0',
  ],
  [
    'management: a look is a use',
    'monitoring',
    'amqp/listener/management/viewer.js',
    'return vhost;',
    'vhost.queues.forEach((queue) => queue.disuse.restart()); return vhost;',
  ],
  ['management: old counts are shown', 'monitoring', 'amqp/listener/management/depths.js', 'read.next = null;', ''],
  ['x-delay: it ends early', 'delayedExchange', DELAYS, 'delay_ms: delayOf(message)', 'delay_ms: 1'],
  ['x-delay: BCC is forgotten', 'delayedExchange', DELAYS, ', ...hiddenKeys]', ']'],
  ['x-delay: a full queue drops the message', 'delayedExchange', DELAYS, "'at-least-once'", "'at-most-once'"],
  ['x-consumer-timeout: it ends early', 'forgottenAcks', `${CHANNELS}/ack-timer.js`, 'now() + ms', 'now()'],
  ['x-consumer-timeout: it never ends', 'forgottenAcks', `${CHANNELS}/ack-timer.js`, 'isStalled ? 0 : now', '0'],
  ['an old id closes another connection', 'operator', 'amqp/listener/inspection/routes.js', 'one.id === id && ', ''],
]

export const LISTENER_MUTANTS: readonly Mutant[] = ROWS.map(([name, program, file, find, replace]) => ({
  name: `amqp: ${name}`,
  profile: `amqp ${program}`,
  seeds: 300,
  file,
  find,
  replace,
}))
