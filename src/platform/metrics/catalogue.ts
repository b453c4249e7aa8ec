/**
 * All metrics. Prometheus sees each name with `compasso_` in front. docs/operate/configuration.md has the same list,
 * and a test compares the two.
 */

/** A metric with a `label` has one value for each value of the label. An `inner` label divides each of these again. */
export type Metric = { type: 'counter' | 'gauge' | 'histogram'; help: string; label?: string; inner?: string }

export const METRICS = {
  up: { type: 'gauge', help: '1 if the process answered the console, 0 if not.' },
  ready: { type: 'gauge', help: '1 if requests would succeed now, as in /healthz.' },
  uptime_seconds: { type: 'gauge', help: 'Time since the process started.' },
  cpu_seconds_total: { type: 'counter', help: 'CPU time of the process.' },
  memory_bytes: { type: 'gauge', help: 'Resident memory of the process.' },
  slack_seconds: { type: 'gauge', help: 'How much longer the process waits, because it is short of CPU time.' },
  lamport_time: { type: 'gauge', help: 'The Lamport clock of the process.' },
  connections: { type: 'gauge', label: 'kind', help: 'Open connections.' },
  queue_length: { type: 'gauge', label: 'queue', help: 'What waits in a queue.' },
  queue_limit: { type: 'gauge', label: 'queue', help: 'The length at which a queue takes no more.' },
  security_events_total: { type: 'counter', label: 'event', help: 'Refused keys, failed logins and the like.' },

  broker_request_seconds: { type: 'histogram', help: 'Time from a request to its reply, at the broker.' },
  broker_messages_total: { type: 'counter', label: 'kind', help: 'Messages by what became of them. A batch is one.' },
  workers: { type: 'gauge', label: 'name', help: 'Workers by name that are connected to the broker.' },
  publications_total: { type: 'counter', help: 'Messages that the proxy forwarded. A batch is one.' },
  topics: { type: 'gauge', help: 'Topics that have a subscriber.' },
  http_calls_total: { type: 'counter', help: 'JSON-RPC calls that the console took.' },

  view: { type: 'gauge', help: 'The number of the newest view that the process knows.' },
  view_members: { type: 'gauge', help: 'Servers in that view.' },
  quorum: { type: 'gauge', help: 'Servers that a write needs in that view.' },
  member: { type: 'gauge', label: 'server', help: 'For each server that ref expects: 1 if it is in the view.' },

  requests_total: { type: 'counter', label: 'service', help: 'Requests that the server answered.' },
  refusals_total: { type: 'counter', label: 'code', help: 'Requests that it answered with an error.' },
  request_seconds: { type: 'histogram', help: 'Time from a request to its reply, at the server.' },
  state: { type: 'gauge', label: 'state', help: '1 for the state of the server, as in compasso status.' },
  position: { type: 'gauge', help: 'Events that the server has ordered.' },
  lag_events: { type: 'gauge', help: 'Events that another member has ordered and this server has not.' },
  hears_quorum: { type: 'gauge', help: '1 if the member hears enough servers to take writes.' },
  ref_away: { type: 'gauge', help: '1 while ref does not answer the server.' },
  order_stalled_seconds: { type: 'gauge', help: 'How long the order has stood still; 0 until it has waited for 5 s.' },
  fsync_seconds: { type: 'histogram', help: 'Time for one fsync of the journal.' },
  files_bytes: { type: 'gauge', help: 'Size of the public files.' },
  stored_bytes: { type: 'gauge', label: 'file', help: 'Size of a public file with its pieces in the archive.' },
  base_position: { type: 'gauge', help: 'The position of the last cut to which the server has switched its files.' },
  cut_age_seconds: { type: 'gauge', help: 'How long a cut has waited to be agreed; 0 if none waits.' },
  erasures_open: { type: 'gauge', help: 'Erasures that are not complete on all servers.' },
  erasure_age_seconds: { type: 'gauge', help: 'The age of the oldest of them; 0 if there is none.' },
  holding_queues: { type: 'gauge', help: 'Job queues that keep messages which a rule would remove.' },
  disk_free_bytes: { type: 'gauge', help: 'Free space on the disk of the server.' },
  disk_full: { type: 'gauge', help: '1 while the server refuses writes because its disk is full.' },
  coordinator: { type: 'gauge', help: 'The rank of the coordinator that the server follows.' },
  clock_offset_seconds: { type: 'gauge', help: 'How far the corrected clock is ahead of the agreed time.' },
  clock_raw_offset_seconds: { type: 'gauge', help: 'The same for the clock of the machine.' },
  clock_error_seconds: { type: 'gauge', help: 'The largest possible error of both offsets.' },

  jobs: { type: 'gauge', label: 'queue', inner: 'state', help: 'Open jobs of a job queue.' },
  jobs_limit: { type: 'gauge', label: 'queue', help: 'The most open jobs that a job queue takes, if it has a limit.' },
  jobs_paused: { type: 'gauge', label: 'queue', help: '1 while a job queue is paused.' },
  jobs_total: {
    type: 'counter',
    label: 'queue',
    inner: 'outcome',
    help: 'Done and dropped jobs, and failed attempts.',
  },
  job_oldest_seconds: { type: 'gauge', label: 'queue', help: 'How long the oldest job that is due has waited.' },
  job_entries: { type: 'gauge', help: 'Jobs of all queues that are in memory.' },
  job_entries_limit: { type: 'gauge', help: 'The number of jobs in memory at which enqueue answers full.' },

  listener_active: { type: 'gauge', help: '1 if the AMQP listener is the active one.' },
  listener_consumers: { type: 'gauge', help: 'Consumers at the listener.' },
  listener_queues: { type: 'gauge', label: 'kind', help: 'Its replicated queues, and those in memory.' },
  listener_messages_total: { type: 'counter', label: 'kind', help: 'Messages by what the listener did with them.' },
  listener_dropped_total: { type: 'counter', label: 'reason', help: 'Messages refused, or removed without an ack.' },
  listener_held_dead_letters: { type: 'gauge', help: 'Dead letters that wait for a queue that can take them.' },
  listener_blocked_publishers: { type: 'gauge', help: 'Connections whose publishes have to wait.' },
} as const satisfies Record<string, Metric>

export type MetricName = keyof typeof METRICS
