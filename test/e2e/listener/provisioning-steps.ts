/** Requests that change a broker, in their order. provisioning.test.ts sends each to RabbitMQ 4 and to a listener. */

/** Without a user, `admin` asks. A text is sent as it is. */
export type Step = [request: `${string} ${string}`, body?: object | string | undefined, user?: string]

const ALL = { configure: '.*', write: '.*', read: '.*' }
const OWN = { configure: '^own', write: '^own', read: '^own' }
const TAGS = ['monitoring', 'policymaker', 'management']

/** Each has its name as its password. `overseer` is an administrator without permissions. */
export const DEFINITIONS = {
  vhosts: [{ name: '/' }, { name: 'closed' }],
  users: [
    ...['guest', 'admin', 'overseer'].map((name) => ({ name, password: name, tags: 'administrator' })),
    ...TAGS.map((name) => ({ name, password: name, tags: name })),
    { name: 'plain', password: 'plain', tags: '' },
  ],
  permissions: [
    ...['/', 'closed'].flatMap((vhost) => ['guest', 'admin'].map((user) => ({ user, vhost, ...ALL }))),
    ...[...TAGS, 'plain'].map((user) => ({ user, vhost: '/', ...OWN })),
  ],
}

const DURABLE = { durable: true }
const QUEUE = 'columns=name,durable,auto_delete,exclusive,type'
const EXCHANGE = 'columns=name,type,durable,auto_delete,internal,arguments'
const message = (routing_key: string, payload: unknown, more: object = {}): object => ({
  routing_key,
  properties: {},
  payload,
  payload_encoding: 'string',
  ...more,
})
const getting = (ackmode: string, more: object = {}): object => ({ count: 5, ackmode, encoding: 'auto', ...more })
const PROPERTIES = {
  content_type: 'text/plain',
  delivery_mode: 2,
  priority: 3,
  correlation_id: 'é',
  timestamp: 1_700_000_000,
  user_id: 'admin',
  headers: { text: 'a', number: 2 ** 40, float: 1.5, flag: true, list: [1, 'b'], table: { a: 1 } },
}

const queues: Step[] = [
  ['PUT queues/%2F/orders', DURABLE],
  ['PUT queues/%2F/orders', { durable: 'true', auto_delete: 'false', arguments: [], vhost: '/', name: 'orders' }],
  ['PUT queues/%2F/orders', { durable: false }],
  ['PUT queues/%2F/orders', { ...DURABLE, arguments: { 'x-message-ttl': 5 } }],
  [`GET queues/%2F/orders?${QUEUE}`],
  ['PUT queues/%2F/bare'],
  [`GET queues/%2F/bare?${QUEUE}`],
  ['PUT queues/%2F/Mail%2F%C3%A9%20+x', { ...DURABLE, arguments: { 'x-queue-type': 'quorum' } }],
  [`GET queues/%2F/Mail%2F%C3%A9%20+x?${QUEUE}`],
  ['PUT queues/%2F/wrong', { arguments: { 'x-queue-type': 'quorum' } }],
  ['PUT queues/%2F/wrong', { ...DURABLE, arguments: { 'x-message-ttl': 'soon' } }],
  ['PUT queues/%2F/wrong', { durable: 'perhaps' }],
  ['PUT queues/%2F/wrong', '{"durable":'],
  ['PUT queues/%2F/wrong', '[]'],
  [`PUT queues/%2F/${'x'.repeat(256)}`, DURABLE],
  ['PUT queues/%2F/amq.own', DURABLE],
  ['PUT queues/none/orders', DURABLE],
  ['POST queues/%2F/orders', DURABLE],
  ['GET queues/%2F/wrong'],
  ['PUT queues/%2F/exclusive', DURABLE],
  ['DELETE queues/%2F/exclusive'],
  ['DELETE queues/%2F/exclusive/contents'],
  ['POST queues/%2F/exclusive/get', getting('ack_requeue_true')],
  ['DELETE queues/%2F/consumed?if-unused=true'],
  ['DELETE queues/%2F/consumed'],
  ['DELETE queues/%2F/bare'],
  ['DELETE queues/%2F/bare'],
  ['DELETE queues/none/bare'],
  ['DELETE queues/%2F/none/contents'],
]

const exchanges: Step[] = [
  ['PUT exchanges/%2F/shop', { type: 'topic', ...DURABLE }],
  ['PUT exchanges/%2F/shop', { type: 'topic', ...DURABLE }],
  ['PUT exchanges/%2F/shop', { type: 'fanout', ...DURABLE }],
  ['PUT exchanges/%2F/bare', {}],
  [`GET exchanges/%2F/bare?${EXCHANGE}`],
  ['PUT exchanges/%2F/inner', { type: 'headers', internal: true, arguments: { 'alternate-exchange': 'bare' } }],
  [`GET exchanges/%2F/inner?${EXCHANGE}`],
  ['PUT exchanges/%2F/wrong', { type: 'unknown' }],
  ['PUT exchanges/%2F/amq.own', { type: 'direct' }],
  ['PUT exchanges/%2F/amq.default', { type: 'direct', ...DURABLE }],
  ['PUT exchanges/%2F/amq.topic', { type: 'topic', ...DURABLE }],
  ['PUT exchanges/none/shop', { type: 'topic' }],
  ['DELETE exchanges/%2F/amq.topic'],
  ['DELETE exchanges/%2F/amq.default'],
  ['DELETE exchanges/%2F/none'],
]

const bindings: Step[] = [
  ...['order.#', 'order.#', '', 'a b+c~d/é*'].map(
    (routing_key): Step => ['POST bindings/%2F/e/shop/q/orders', { routing_key }],
  ),
  ['POST bindings/%2F/e/shop/e/inner', { routing_key: 'inner' }],
  ['GET bindings/%2F/e/shop/q/orders?sort=routing_key'],
  ['GET bindings/%2F/e/shop/q/orders/order.%23'],
  ['GET bindings/%2F/e/shop/q/orders/order.%2523'],
  ['GET bindings/%2F/e/shop/e/inner/inner'],
  ['GET bindings/%2F/e/amq.default/q/orders/orders'],
  ['GET bindings/%2F/e/shop/q/orders/other'],
  ['POST bindings/%2F/e/shop/q/none', {}],
  ['POST bindings/%2F/e/none/q/orders', {}],
  ['POST bindings/none/e/shop/q/orders', {}],
  ['POST bindings/%2F/e/amq.default/q/orders', {}],
  ['POST bindings/%2F/e/inner/q/orders', { arguments: { 'x-match': 'some' } }],
  ['DELETE bindings/%2F/e/amq.default/q/orders/orders'],
  ['DELETE bindings/%2F/e/shop/q/orders/~'],
  ['DELETE bindings/%2F/e/shop/q/orders/~'],
  [`DELETE bindings/%2F/e/shop/q/orders/${encodeURIComponent('a+b%2Bc%7Ed%2F%C3%A9%2A')}`],
  ['DELETE bindings/%2F/e/shop/e/inner/inner'],
  ['GET exchanges/%2F/shop/bindings/source'],
  ['DELETE exchanges/%2F/shop?if-unused=true'],
  ['DELETE exchanges/%2F/bare?if-unused=true'],
]

const messages: Step[] = [
  ['POST exchanges/%2F/shop/publish', message('order.1', 'olá', { properties: PROPERTIES })],
  ['POST exchanges/%2F/shop/publish', message('order.2', '/wAB', { payload_encoding: 'base64' })],
  ['POST exchanges/%2F/amq.default/publish', message('orders', '')],
  ['POST exchanges/%2F/shop/publish', message('nowhere', 'a')],
  ['POST exchanges/%2F/none/publish', message('order.1', 'a')],
  ['POST exchanges/none/shop/publish', message('order.1', 'a')],
  ['POST exchanges/%2F/inner/publish', message('order.1', 'a')],
  ['POST exchanges/%2F/shop/publish', message('order.1', { a: 1 })],
  ['POST exchanges/%2F/shop/publish', message('order.1', '*', { payload_encoding: 'base64' })],
  ['POST exchanges/%2F/shop/publish', message('order.1', 'a', { payload_encoding: 'hex' })],
  ['POST exchanges/%2F/shop/publish', message('order.1', 'a', { properties: { priority: 'high' } })],
  ['POST exchanges/%2F/shop/publish', message('order.1', 'a', { properties: { user_id: 'guest' } })],
  ['POST exchanges/%2F/shop/publish', message('order.1', 'a', { properties: { expiration: 'soon' } })],
  ['POST exchanges/%2F/shop/publish', { routing_key: 'order.1', payload: 'a' }],
  ['DELETE queues/%2F/orders?if-empty=true'],
  ['POST queues/%2F/orders/get', getting('ack_requeue_true')],
  ['POST queues/%2F/orders/get', getting('reject_requeue_true', { count: '2', truncate: 3 })],
  ['POST queues/%2F/orders/get', getting('ack_requeue_false', { count: 1, encoding: 'base64' })],
  ['POST queues/%2F/orders/get', getting('ack_requeue_true', { count: 0 })],
  ['POST queues/%2F/orders/get', getting('reject_requeue_false', { count: 1 })],
  ['POST queues/%2F/orders/get', getting('ack_requeue_true')],
  ['POST queues/%2F/orders/get', getting('ack_requeue_true', { encoding: 'hex' })],
  ['POST queues/%2F/orders/get', { count: 1 }],
  ['POST queues/%2F/none/get', getting('ack_requeue_true')],
  ['GET queues/%2F/orders/get'],
  ['DELETE queues/%2F/orders/contents'],
  ['POST queues/%2F/orders/get', getting('ack_requeue_false')],
  ['PUT queues/%2F/full', { ...DURABLE, arguments: { 'x-max-length': 1, 'x-overflow': 'reject-publish' } }],
  ['POST exchanges/%2F/amq.default/publish', message('full', 'first')],
  ['POST exchanges/%2F/amq.default/publish', message('full', 'second')],
]

const permissions: Step[] = ['overseer', ...TAGS, 'plain', 'stranger'].flatMap((user) =>
  (
    [
      ['PUT queues/%2F/own', DURABLE],
      ['PUT queues/%2F/own.dying', { ...DURABLE, arguments: { 'x-dead-letter-exchange': 'shop' } }],
      ['PUT exchanges/%2F/own', { type: 'fanout' }],
      ['POST bindings/%2F/e/own/q/own', {}],
      ['POST bindings/%2F/e/shop/q/own', {}],
      ['POST bindings/%2F/e/own/q/orders', {}],
      ['POST exchanges/%2F/own/publish', message('', 'a')],
      ['POST queues/%2F/own/get', getting('ack_requeue_true')],
      ['DELETE queues/%2F/own/contents'],
      ['DELETE bindings/%2F/e/own/q/own/~'],
      ['DELETE queues/%2F/own'],
      ['DELETE exchanges/%2F/own'],
      ['PUT queues/%2F/orders', DURABLE],
      ['PUT queues/closed/own', DURABLE],
      ['PUT exchanges/%2F/other', { type: 'fanout' }],
      ['POST exchanges/%2F/shop/publish', message('order.1', 'a')],
      ['POST queues/%2F/orders/get', getting('ack_requeue_true')],
      ['DELETE queues/%2F/orders/contents'],
      ['DELETE bindings/%2F/e/shop/q/orders/order.%23'],
      ['DELETE queues/%2F/orders'],
      ['DELETE exchanges/%2F/shop'],
    ] satisfies Step[]
  ).map(([request, body]): Step => [request, body, user]),
)

const VHOST = 'columns=name,description,tags,default_queue_type,metadata,tracing'

const vhosts: Step[] = [
  ['PUT vhosts/team'],
  ['PUT vhosts/team', { tracing: false }],
  [`GET vhosts/team?${VHOST}`],
  ['GET vhosts/team/permissions'],
  ['PUT vhosts/team', { description: 'é', tags: 'a,b', default_queue_type: 'quorum' }],
  [`GET vhosts/team?${VHOST}`],
  ['PUT queues/team/typed', DURABLE],
  [`GET queues/team/typed?${QUEUE}`],
  ['PUT vhosts/Shop%2F%C3%A9', { tags: ['a'] }],
  [`GET vhosts/Shop%2F%C3%A9?${VHOST}`],
  ['PUT queues/Shop%2F%C3%A9/old', DURABLE],
  ['DELETE vhosts/Shop%2F%C3%A9'],
  ['DELETE vhosts/Shop%2F%C3%A9'],
  ['PUT vhosts/Shop%2F%C3%A9'],
  ['GET queues/Shop%2F%C3%A9'],
  ['DELETE vhosts/Shop%2F%C3%A9'],
  ['PUT vhosts/wrong', '{'],
  ['GET vhosts/none/permissions'],
]

/** That of the password `hashed`. */
const HASH = 'c2FsdKKbmAgkVr5Q1DEaBa3TVD5FpDwp0HnL1iFiV4akkS+m'

const users: Step[] = [
  ['PUT users/ana', { password: 'first', tags: 'management' }],
  ['GET whoami', undefined, 'ana'],
  ['PUT users/ana', { password: 'ana', tags: 'management, monitoring' }],
  ['GET whoami?columns=name,tags', undefined, 'ana'],
  ['PUT users/ana', { tags: ['management'] }],
  ['GET whoami', undefined, 'ana'],
  ['GET users/ana'],
  ['PUT users/hashed', { password_hash: HASH, tags: ['policymaker'] }],
  ['GET whoami?columns=name,tags', undefined, 'hashed'],
  ['GET users/hashed'],
  ['PUT users/locked', { password_hash: '', tags: '' }],
  ['PUT users/bare', { tags: '' }],
  ['PUT users/empty', { password: '', tags: '' }],
  ['GET users/locked'],
  ['PUT users/wrong', { password: 'a' }],
  ['PUT users/wrong', { password: 'a', password_hash: HASH, tags: '' }],
  ['PUT users/wrong', { password_hash: '*', tags: '' }],
  ['PUT users/wrong'],
  ['GET users/wrong'],
  ['GET users/without-permissions?columns=name&sort=name'],
  ['POST users/bulk-delete', { users: ['bare', 'empty', 'none'] }],
  ['DELETE users/locked'],
  ['DELETE users/locked'],
  ['PUT users/granted', { password: 'a', tags: '', permissions: { '/': { ...ALL, read: '^a' } } }],
  ['GET users/granted/permissions'],
  ['PUT users/granted', { password: 'a', tags: '', permissions: { '/': ALL } }],
  ['GET users/granted/permissions'],
  ['DELETE users/granted'],
  ['GET users?columns=name,tags'],
]

const TOPICS = { exchange: 'amq.topic', write: '^own', read: '.*' }

const grants: Step[] = [
  ['PUT queues/team/own', DURABLE, 'hashed'],
  ['PUT permissions/team/hashed', ALL],
  ['PUT permissions/team/hashed', OWN],
  ['PUT queues/team/own', DURABLE, 'hashed'],
  ['PUT queues/team/other', DURABLE, 'hashed'],
  ['GET permissions/team/hashed'],
  ['GET users/hashed/permissions'],
  ['PUT permissions/team/none', ALL],
  ['PUT permissions/none/hashed', ALL],
  ['PUT permissions/team/ana', { ...ALL, read: '(' }],
  ['PUT permissions/team/ana', { read: '.*' }],
  ['GET permissions/team/ana'],
  ['GET users/none/permissions'],
  ['PUT permissions/team/hashed', ALL],
  ['GET topic-permissions/team/hashed'],
  ['PUT topic-permissions/team/hashed', TOPICS],
  ['PUT topic-permissions/team/hashed', TOPICS],
  ['PUT topic-permissions/team/hashed', { ...TOPICS, exchange: 'other' }],
  ['PUT topic-permissions/team/none', TOPICS],
  ['PUT topic-permissions/team/hashed', { write: '', read: '' }],
  ['POST exchanges/team/amq.topic/publish', message('own', 'a'), 'hashed'],
  ['POST exchanges/team/amq.topic/publish', message('other', 'a'), 'hashed'],
  ['GET topic-permissions/team/hashed?sort=exchange'],
  ['DELETE topic-permissions/team/hashed/other'],
  ['DELETE topic-permissions/team/hashed/other'],
  ['GET topic-permissions'],
  ['GET users/hashed/topic-permissions'],
  ['GET vhosts/team/topic-permissions'],
  ['DELETE topic-permissions/team/hashed'],
  ['DELETE topic-permissions/team/hashed'],
  ['PUT permissions/team/ana', ALL],
  ['DELETE permissions/team/ana'],
  ['DELETE permissions/team/ana'],
  ['PUT permissions/team/ana', ALL],
  ['DELETE users/ana'],
  ['GET vhosts/team/permissions?sort=user'],
]

const SHORT = { pattern: '^short', definition: { 'max-length': 1, overflow: 'reject-publish' } }

const policies: Step[] = [
  ['PUT policies/%2F/short', { ...SHORT, priority: 2, 'apply-to': 'queues' }],
  ['GET policies/%2F/short'],
  ['PUT policies/%2F/short', SHORT],
  ['GET policies'],
  ['GET policies/closed'],
  ['GET policies/none'],
  ['PUT policies/none/short', SHORT],
  ['PUT policies/%2F/wrong', { ...SHORT, pattern: '(' }],
  ['PUT policies/%2F/wrong', { ...SHORT, definition: {} }],
  ['PUT policies/%2F/wrong', { ...SHORT, definition: { unknown: 1 } }],
  ['PUT policies/%2F/wrong', { ...SHORT, definition: { 'max-length': 'few' } }],
  ['PUT policies/%2F/wrong', { ...SHORT, 'apply-to': 'unknown' }],
  ['PUT policies/%2F/wrong', { ...SHORT, priority: 'high' }],
  ['PUT policies/%2F/wrong', { definition: SHORT.definition }],
  ['GET policies/%2F/wrong'],
  ['DELETE policies/%2F/short'],
  ['DELETE policies/%2F/short'],
  ['DELETE policies/none/short'],
  ['PUT operator-policies/%2F/short', { ...SHORT, 'apply-to': 'queues' }],
  ['PUT operator-policies/%2F/short', { ...SHORT, 'apply-to': 'queues', priority: 1 }],
  ['PUT operator-policies/%2F/wrong', { ...SHORT, definition: { 'dead-letter-exchange': 'shop' } }],
  ['GET operator-policies/%2F/short'],
  ['GET operator-policies'],
  ['DELETE operator-policies/%2F/short'],
  ['DELETE operator-policies/%2F/short'],
]

const IMPORTED = {
  vhosts: [{ name: 'imported' }],
  users: [{ name: 'imported', password: 'imported', tags: 'management' }],
  permissions: [{ user: 'imported', vhost: 'imported', ...ALL }],
  policies: [{ vhost: 'imported', name: 'short', priority: 0, 'apply-to': 'all', ...SHORT }],
  exchanges: [{ vhost: 'imported', name: 'x', type: 'fanout', ...DURABLE, auto_delete: false, arguments: {} }],
  queues: [{ vhost: 'imported', name: 'q', ...DURABLE, auto_delete: false, arguments: {} }],
  bindings: [
    { vhost: 'imported', source: 'x', destination: 'q', destination_type: 'queue', routing_key: '', arguments: {} },
  ],
}
const changed = (section: keyof typeof IMPORTED, fields: object): object => ({
  [section]: [{ ...IMPORTED[section][0], ...fields }],
})

const definitions: Step[] = [
  ['POST definitions', IMPORTED],
  ['POST exchanges/imported/x/publish', message('', 'a'), 'imported'],
  ['POST definitions', IMPORTED],
  ['POST definitions', {}],
  ['POST definitions', '{"queues":'],
  ['POST definitions', changed('queues', { arguments: { 'x-message-ttl': 1 } })],
  ['POST definitions', changed('exchanges', { type: 'direct' })],
  ['POST queues/imported/q/get', getting('ack_requeue_false'), 'imported'],
  [`GET exchanges/imported/x?${EXCHANGE}`],
  ['POST definitions', changed('queues', { vhost: 'none' })],
  ['POST definitions', changed('exchanges', { name: 'wrong', type: 'unknown' })],
  ['POST definitions', changed('permissions', { user: 'none' })],
  ['POST definitions', changed('policies', { definition: { unknown: 1 } })],
  ['POST definitions', changed('bindings', { destination: 'none' })],
  ['POST definitions', changed('bindings', { source: 'none' })],
  ['POST definitions/closed', { ...IMPORTED, users: [{ name: 'ignored', password: 'ignored', tags: '' }] }],
  ['GET users/ignored'],
  ['GET policies/closed'],
  ['GET exchanges/closed/x/bindings/source'],
  ['POST definitions/none', IMPORTED],
  ['GET definitions/none'],
]

const tags: Step[] = ['overseer', ...TAGS, 'plain'].flatMap((user) =>
  (
    [
      ['GET users?columns=name'],
      ['GET users/plain?columns=name'],
      ['GET permissions?columns=user&sort=user'],
      ['GET users/plain/permissions'],
      ['GET vhosts/team/permissions?sort=user'],
      ['GET topic-permissions'],
      ['PUT users/made', { password: 'made', tags: '' }],
      ['PUT vhosts/made'],
      ['PUT permissions/made/made', ALL],
      ['PUT topic-permissions/made/made', TOPICS],
      ['DELETE vhosts/made'],
      ['DELETE users/made'],
      ...['policies', 'operator-policies'].flatMap((kind): Step[] => [
        [`PUT ${kind}/%2F/made`, SHORT],
        [`PUT ${kind}/closed/made`, SHORT],
        [`GET ${kind}?columns=vhost,name&sort=vhost`],
        [`GET ${kind}/%2F`],
        [`GET ${kind}/closed?columns=name&sort=name`],
        [`GET ${kind}/%2F/made`],
        [`DELETE ${kind}/%2F/made`],
        [`DELETE ${kind}/closed/made`],
      ]),
      ['POST definitions', {}],
      ['POST definitions/%2F', {}],
    ] satisfies Step[]
  ).map(([request, body]): Step => [request, body, user]),
)

export const STEPS: Record<string, Step[]> = {
  queues,
  exchanges,
  bindings,
  messages,
  permissions,
  vhosts,
  users,
  grants,
  policies,
  definitions,
  tags,
}
