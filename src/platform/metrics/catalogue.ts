/**
 * All metrics. Prometheus sees each name with `compasso_` in front. `npm run docs` generates
 * docs/reference/metrics.md from this file.
 */

/** A metric with a `label` has one value for each value of the label. An `inner` label divides each of these again. */
export type Metric = {
  type: 'counter' | 'gauge' | 'histogram'
  /** The roles that report it. */
  from: string
  help: string
  label?: string
  inner?: string
}

export const METRICS = {
  up: { type: 'gauge', from: 'console', help: '1 if the process answered the console, 0 if not.' },
  ready: { type: 'gauge', from: 'all', help: '1 if requests would succeed now, as in /healthz.' },
  uptime_seconds: { type: 'gauge', from: 'all', help: 'Time since the process started.' },
  cpu_seconds_total: { type: 'counter', from: 'all', help: 'CPU time of the process.' },
  memory_bytes: { type: 'gauge', from: 'all', help: 'Resident memory of the process.' },
  slack_seconds: {
    type: 'gauge',
    from: 'all',
    help: 'Time that the process adds to its timeouts while it is short of CPU time.',
  },
  lamport_time: { type: 'gauge', from: 'all', help: 'The Lamport clock of the process.' },
  connections: {
    type: 'gauge',
    label: 'kind',
    from: 'broker, proxy, console, listener',
    help: 'Open connections. At a listener, the kind is served or passed_on.',
  },
  queue_length: {
    type: 'gauge',
    label: 'queue',
    from: 'broker, server, listener',
    help: 'How much waits in an internal buffer. The label names a buffer, not a job queue.',
  },
  queue_limit: {
    type: 'gauge',
    label: 'queue',
    from: 'broker, server, listener',
    help: 'The length at which an internal buffer is full.',
  },
  cap_used_ratio: {
    type: 'gauge',
    label: 'cap',
    from: 'server, listener',
    help: 'How full a limit is that fills up over time; 1 is full.',
  },
  security_events_total: {
    type: 'counter',
    label: 'event',
    from: 'all',
    help: 'Refused keys, failed logins and the like.',
  },

  broker_request_seconds: {
    type: 'histogram',
    from: 'broker',
    help: 'Time from a request to its reply, at the broker.',
  },
  broker_messages_total: {
    type: 'counter',
    label: 'kind',
    from: 'broker',
    help: 'Messages by outcome. A batch counts as one.',
  },
  workers: {
    type: 'gauge',
    label: 'name',
    from: 'broker',
    help: 'Connected RPC workers, for each service that has had any since the broker started.',
  },
  publications_total: { type: 'counter', from: 'proxy', help: 'Messages that the proxy forwarded. A batch is one.' },
  topics: { type: 'gauge', from: 'proxy', help: 'Topics that have a subscriber.' },
  http_calls_total: { type: 'counter', from: 'console', help: 'JSON-RPC calls that the console took.' },

  view: { type: 'gauge', from: 'ref, server', help: 'The number of the newest view that the process knows.' },
  view_members: { type: 'gauge', from: 'ref, server', help: 'Servers in the newest view.' },
  quorum: { type: 'gauge', from: 'ref, server', help: 'Servers that a write needs in the newest view.' },
  member: {
    type: 'gauge',
    label: 'server',
    from: 'ref',
    help: 'For each server that ref expects: 1 if it is in the view.',
  },

  requests_total: { type: 'counter', label: 'service', from: 'server', help: 'Requests that the server answered.' },
  refusals_total: {
    type: 'counter',
    label: 'code',
    from: 'server',
    help: 'Requests that the server answered with an error.',
  },
  request_seconds: { type: 'histogram', from: 'server', help: 'Time from a request to its reply, at the server.' },
  state: {
    type: 'gauge',
    label: 'state',
    from: 'server',
    help: '1 for the state of the server, as in compasso status.',
  },
  position: { type: 'gauge', from: 'server', help: 'Events that the server has ordered.' },
  lag_events: {
    type: 'gauge',
    from: 'server',
    help: 'Events that another member has ordered and this server has not.',
  },
  hears_quorum: { type: 'gauge', from: 'server', help: '1 if the member hears enough servers to take writes.' },
  ref_away: { type: 'gauge', from: 'server', help: '1 while ref does not answer the server.' },
  order_stalled_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'How long the order has stood still; 0 until it has waited for 5 s.',
  },
  fsync_seconds: { type: 'histogram', from: 'server', help: 'Time for one fsync of the journal.' },
  files_bytes: { type: 'gauge', from: 'server', help: 'Size of the public files.' },
  stored_bytes: {
    type: 'gauge',
    label: 'file',
    from: 'server',
    help: 'Size of a public file with its segments in the archive.',
  },
  base_position: {
    type: 'gauge',
    from: 'server',
    help: 'The position of the last compaction that the server has applied.',
  },
  cut_age_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'How long a compaction has waited to be agreed; 0 if none waits.',
  },
  damaged_files: {
    type: 'gauge',
    from: 'server',
    label: 'state',
    help: 'Damaged files: `repairing`, `lost` while no server supplies their bytes, or `repaired` in the last 5 minutes.',
  },
  damage_losses: {
    type: 'gauge',
    from: 'server',
    help: 'How often damaged lines were given up, without the losses that an operator has acknowledged.',
  },
  erasures_open: { type: 'gauge', from: 'server', help: 'Erasures that are not complete on all servers.' },
  backup_age_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'The age of the last complete backup. It is absent until the first one.',
  },
  erasure_age_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'The age of the oldest incomplete erasure; 0 if there is none.',
  },
  holding_queues: {
    type: 'gauge',
    from: 'server',
    help: 'Job queues that keep messages which a retention policy would remove.',
  },
  disk_free_bytes: { type: 'gauge', from: 'server', help: 'Free space on the disk of the server.' },
  disk_reserve_bytes: { type: 'gauge', from: 'server', help: 'With less free space than this, the disk is full.' },
  disk_full: { type: 'gauge', from: 'server', help: '1 while the server refuses producers because its disk is full.' },
  disk_full_in_seconds: { type: 'gauge', from: 'server', help: 'Time until the disk is full, if it keeps filling.' },
  coordinator: { type: 'gauge', from: 'server', help: 'The rank of the coordinator that the server follows.' },
  clock_offset_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'How far the corrected clock is ahead of the agreed time.',
  },
  clock_raw_offset_seconds: {
    type: 'gauge',
    from: 'server',
    help: 'How far the clock of the machine is ahead of the agreed time.',
  },
  clock_error_seconds: { type: 'gauge', from: 'server', help: 'The largest possible error of the two clock offsets.' },

  jobs: {
    type: 'gauge',
    label: 'queue',
    inner: 'state',
    from: 'server',
    help: 'The waiting, leased, delayed and dead jobs of a job queue.',
  },
  jobs_limit: {
    type: 'gauge',
    label: 'queue',
    from: 'server',
    help: 'The most open jobs that a job queue takes, if it has a limit.',
  },
  jobs_parked: { type: 'gauge', label: 'queue', from: 'server', help: 'Delayed jobs that are parked, if any are.' },
  jobs_paused: { type: 'gauge', label: 'queue', from: 'server', help: '1 while a job queue is paused.' },
  jobs_total: {
    type: 'counter',
    label: 'queue',
    inner: 'outcome',
    from: 'server',
    help: 'Done and dropped jobs, and failed attempts.',
  },
  job_oldest_seconds: {
    type: 'gauge',
    label: 'queue',
    from: 'server',
    help: 'How long the oldest job that is due has waited.',
  },
  job_oldest_lease_seconds: {
    type: 'gauge',
    label: 'queue',
    from: 'server',
    help: 'The age of the oldest lease, while a job queue has one.',
  },
  jobs_trouble: {
    type: 'gauge',
    label: 'queue',
    inner: 'kind',
    from: 'server',
    help: '1 while a job queue has this kind of trouble, and otherwise absent.',
  },
  jobs_watched: { type: 'gauge', from: 'server', help: '1 for each server that reports troubles.' },
  hidden_queues: {
    type: 'gauge',
    from: 'server',
    help: 'AMQP queues whose metrics this scrape lacks, because it has not sent the monitoring token.',
  },
  job_entries: {
    type: 'gauge',
    from: 'server',
    help: 'Jobs of all queues that are in memory, without the packed ones.',
  },
  job_entries_limit: {
    type: 'gauge',
    from: 'server',
    help: 'The number of jobs in memory from which enqueue may refuse a priority.',
  },

  listener_active: { type: 'gauge', from: 'listener', help: '1 if the AMQP listener is the active one.' },
  listener_consumers: { type: 'gauge', from: 'listener', help: 'Consumers at the listener.' },
  listener_queues: {
    type: 'gauge',
    label: 'kind',
    from: 'listener',
    help: 'Queues of the listener. The kind is replicated or memory.',
  },
  listener_messages_total: {
    type: 'counter',
    label: 'kind',
    from: 'listener',
    help: 'Messages published, delivered, acked (never with no_ack), returned, or demoted: stored without their priority for lack of memory.',
  },
  listener_dropped_total: {
    type: 'counter',
    label: 'reason',
    from: 'listener',
    help: 'Messages that left without an ack: refused, unroutable, rejected, expired, maxlen, delivery_limit, dead_letter, purged or deleted.',
  },
  listener_unroutable_total: {
    type: 'counter',
    label: 'vhost',
    inner: 'exchange',
    from: 'listener',
    help: 'Messages that reached no queue and were dropped. Exchanges beyond the first 200 count as (others).',
  },
  listener_unacked: {
    type: 'gauge',
    label: 'kind',
    from: 'listener',
    help: 'Unacked messages. The kind of their queue is replicated or memory.',
  },
  listener_oldest_unacked_seconds: {
    type: 'gauge',
    label: 'kind',
    from: 'listener',
    help: 'Time since the oldest unacked message was delivered, by the kind of its queue.',
  },
  listener_routes: { type: 'gauge', label: 'kind', from: 'listener', help: 'Declared exchanges and bindings.' },
  listener_held_dead_letters: {
    type: 'gauge',
    from: 'listener',
    help: 'Dead letters that wait for a queue that can take them.',
  },
  listener_blocked_publishers: { type: 'gauge', from: 'listener', help: 'Connections whose publishes have to wait.' },
} as const satisfies Record<string, Metric>

export type MetricName = keyof typeof METRICS

/** The values of the label of `queue_length` and `queue_limit`. */
export const BUFFERS: Readonly<Record<string, string>> = {
  requests: 'Unanswered requests.',
  request_bytes: 'The bytes of unanswered requests.',
  unsent: 'Messages for which the broker has no free server.',
  parked: 'Long polls that wait in the broker.',
  parked_bytes: 'The bytes of long polls that wait in the broker.',
  served_calls: 'Calls for RPC workers.',
  served_bytes: 'The bytes of calls for RPC workers.',
  served_polls: 'Requests with which RPC workers wait for calls.',
  unordered: "A server's events that have no position yet.",
  kept_bytes: "A server's events that another server may still need. At the limit, writes are refused.",
  log_bytes: "A server's events that are not yet appended to LOG_URL. At the limit, writes are refused.",
  message_bytes: 'AMQP messages in memory queues or on their way to the cluster. At the limit, publishers wait.',
  unacked_bytes: 'Unacked AMQP messages that the listener keeps because they may become dead letters.',
  socket_bytes:
    'Incomplete AMQP messages and transactions, and unread output. At the limit, publishers and deliveries wait.',
}
