/** For each alert of deploy/alerts.yml, the situations in which it must fire, and those in which it must not. */

/** Series without the label `job`, and a value for each minute. `1x5` is six times 1, and `0+2x3` is 0 2 4 6. */
type Series = Record<string, string>
/** `firesAt` is the first minute in which the alert fires. Without it, the alert never does. */
export type Case = { when: string; series: Series; firesAt?: number }

/** The same metric of the servers 1, 2 and so on. */
function servers(metric: string, ...values: string[]): Series {
  const [name, labels = ''] = metric.split(/[{}]/)
  return Object.fromEntries(
    values.map((one, index) => [`compasso_${name}{process="server-${index + 1}",role="server",${labels}}`, one]),
  )
}
const all = (metric: string, values: string): Series => servers(metric, values, values, values)

const jobs = (state: string, queue = 'emails'): string => `jobs{queue="${queue}",state="${state}"}`
const damaged = (state: string): string => `damaged_files{state="${state}"}`
const broker = (kind: string): string => `compasso_broker_messages_total{process="broker",role="broker",kind="${kind}"}`
const listeners = (metric: string, ...values: string[]): Series =>
  Object.fromEntries(
    values.map((one, index) => [`compasso_${metric}{process="listener-${index}",role="listener"}`, one]),
  )
const unacked = (kind: string): string => `compasso_listener_oldest_unacked_seconds{kind="${kind}"}`
const unroutable = (name: string): string => `compasso_listener_unroutable_total{vhost="/",exchange="${name}"}`
const fsyncs = (seconds: string, count: string): Series => ({
  ...servers('fsync_seconds_sum', seconds),
  ...servers('fsync_seconds_count', count),
})
const LOST_LETTERS = 'compasso_listener_dropped_total{reason="dead_letter"}'
const OLDEST = 'job_oldest_seconds{queue="emails"}'
const DONE = 'jobs_total{queue="emails",outcome="done"}'
const UNAVAILABLE = 'refusals_total{code="unavailable"}'
const RUNNING = all('jobs_paused{queue="emails"}', '0x30')
const PAUSED = all('jobs_paused{queue="emails"}', '1x30')
const UNATTENDED = { ...RUNNING, ...all(OLDEST, '0+60x30'), ...all(jobs('leased'), '0x30'), ...all(DONE, '7x30') }
const LIMITED = { ...all('jobs_limit{queue="emails"}', '100x9'), ...all(jobs('waiting'), '50x9') }
const MEMORY = all('job_entries_limit', '1000x9')
/** Ages in seconds that pass an hour, and a day, in the third minute. */
const [PAST_AN_HOUR, PAST_A_DAY] = ['3480+60x9', '86280+60x9']

const WATCHED = all('jobs_watched', '1x30')
function troubleCases(kind: string, firesAt: number): Case[] {
  const seen = (one: string, ...values: string[]): Series => ({
    ...WATCHED,
    ...servers(`jobs_trouble{queue="emails",kind="${one}"}`, ...values),
  })
  return [
    { when: 'two servers see it, and one has restarted', series: seen(kind, '_ 1x8', '_ 1x8'), firesAt },
    { when: 'only one server sees it', series: seen(kind, '1x9') },
    { when: 'it passes at once', series: seen(kind, '1 stale', '1 stale') },
    { when: 'the trouble is another', series: seen('dead_jobs', '1x9', '1x9') },
  ]
}

export const CASES: Readonly<Record<string, readonly Case[]>> = {
  CompassoProcessMissing: [
    { when: 'a server is down', series: servers('up', '1x9', '1x9', '1 0x8'), firesAt: 2 },
    { when: 'a server is not ready', series: { ...all('up', '1x9'), ...servers('ready', '1 0x8') }, firesAt: 2 },
    { when: 'the console is down', series: { 'up{}': '1 0x8' }, firesAt: 2 },
    { when: 'a server restarts', series: { 'up{}': '1x9', ...servers('up', '1 0 1x7'), ...all('ready', '1x9') } },
    { when: 'bots fail', series: { 'compasso_up{role="client"}': '0x9', 'compasso_ready{role="client"}': '0x9' } },
  ],
  CompassoOrderStandsStill: [
    { when: 'one server orders nothing', series: servers('order_stalled_seconds', '0x2', '0 31 91'), firesAt: 1 },
    { when: 'the order waits for a moment', series: all('order_stalled_seconds', '0 30 0') },
  ],
  CompassoRefAway: [
    { when: 'ref stays away', series: all('ref_away', '0 1x9'), firesAt: 6 },
    { when: 'ref returns', series: all('ref_away', '0 1x4 0x9') },
  ],
  CompassoCapFills: [
    { when: 'a cap stays above 80 %', series: all('cap_used_ratio{cap="queues"}', '0.8 0.81x9'), firesAt: 6 },
    { when: 'a burst passes', series: all('cap_used_ratio{cap="uploads"}', '0 1 1 0x9') },
  ],
  CompassoRefusesRequests: [
    { when: 'a server keeps refusing', series: servers(UNAVAILABLE, '0+5x9'), firesAt: 4 },
    { when: 'the broker keeps refusing', series: { [broker('refused')]: '0+5x9' }, firesAt: 4 },
    { when: 'servers refuse once, and restart later', series: all(UNAVAILABLE, '0 50x9 0x9') },
    { when: 'clients make mistakes', series: all('refusals_total{code="bad_request"}', '0+5x9') },
    { when: 'the broker is busy', series: { [broker('refused')]: '3x9', [broker('requests')]: '0+500x9' } },
  ],
  CompassoDiskSlow: [
    { when: 'fsyncs take 0.8 s', series: fsyncs('0+48x9', '0+60x9'), firesAt: 6 },
    { when: 'many fsyncs take 2 ms', series: fsyncs('0+48x9', '0+24000x9') },
    { when: 'nothing is written', series: fsyncs('8x9', '10x9') },
  ],
  CompassoDiskFull: [
    { when: 'the disk stays full', series: servers('disk_full', '1x9'), firesAt: 1 },
    { when: 'a cut takes the room for a moment', series: servers('disk_full', '0 1 0x9') },
  ],
  CompassoDiskFullInDays: [
    { when: 'the room lasts for six days', series: servers('disk_full_in_seconds', '518400x30'), firesAt: 15 },
    { when: 'the room lasts for eight days', series: servers('disk_full_in_seconds', '691200x30') },
  ],
  CompassoDiskFills: [
    { when: 'the room lasts for 17 hours', series: servers('disk_free_bytes', '1000000000-1000000x60'), firesAt: 31 },
    { when: 'the disk stays full', series: servers('disk_free_bytes', '60000000x60'), firesAt: 31 },
    { when: 'the room lasts for 33 hours', series: servers('disk_free_bytes', '2000000000-1000000x60') },
    { when: 'a cut takes room for a moment', series: servers('disk_free_bytes', '3e9x59 2e9 3e9x59') },
  ],
  CompassoCutNotAgreed: [
    { when: 'a cut waits', series: all('cut_age_seconds', PAST_AN_HOUR), firesAt: 3 },
    {
      when: 'a server that is behind knows nothing of it',
      series: servers('cut_age_seconds', PAST_AN_HOUR, PAST_AN_HOUR, '0x9'),
      firesAt: 3,
    },
    { when: 'the cut is agreed in time', series: all('cut_age_seconds', '3540 3600 0') },
    { when: 'one server has missed the agreement', series: servers('cut_age_seconds', '0x9', '0x9', PAST_AN_HOUR) },
  ],
  CompassoErasureOpen: [
    { when: 'a server is down', series: servers('erasure_age_seconds', PAST_A_DAY, PAST_A_DAY), firesAt: 3 },
    {
      when: 'a server that is behind knows nothing of it',
      series: servers('erasure_age_seconds', PAST_A_DAY, PAST_A_DAY, '0x9'),
      firesAt: 3,
    },
    { when: 'the erasure ends in time', series: all('erasure_age_seconds', '86340 86400 0') },
    { when: 'one server has missed its end', series: servers('erasure_age_seconds', '0x9', '0x9', PAST_A_DAY) },
  ],
  CompassoFileDamaged: [
    { when: 'one server repairs a file', series: servers(damaged('repaired'), '0x9', '0 0 1x4 0'), firesAt: 2 },
    { when: 'no server has a good copy', series: all(damaged('lost'), '0 1x9'), firesAt: 1 },
    { when: 'all files are sound', series: all(damaged('repairing'), '0x9') },
  ],
  CompassoLinesLost: [
    { when: 'a server that is behind knows nothing of it', series: servers('damage_losses', '0 1', '0 0'), firesAt: 1 },
    { when: 'every loss is acknowledged', series: all('damage_losses', '0x9') },
  ],
  CompassoBackupOld: [
    { when: 'a nightly backup is missed', series: all('backup_age_seconds', '129480+60x9'), firesAt: 3 },
    { when: 'a backup is late', series: all('backup_age_seconds', '129540 129600 0') },
    { when: 'one server has missed a backup', series: servers('backup_age_seconds', '0x9', '129480+60x9') },
  ],
  CompassoQueueHoldsChannel: [
    { when: 'a queue stays behind', series: servers('holding_queues', '1x70', '1x70', '0x70'), firesAt: 60 },
    { when: 'the queue catches up', series: all('holding_queues', '1x59 0x9') },
    { when: 'only one server says so', series: servers('holding_queues', '0x70', '0x70', '1x70') },
  ],
  CompassoDeadJobs: [
    { when: 'a job is dead', series: servers(jobs('dead'), '0 1x8', '0 1x8', '0x9'), firesAt: 2 },
    { when: 'it is retried at once', series: { ...all(jobs('dead'), '0 1 0x7'), ...all(jobs('waiting'), '5x9') } },
    { when: 'only one server says so', series: servers(jobs('dead'), '0x9', '0x9', '4x9') },
  ],
  CompassoOldJob: [
    { when: 'a job waits', series: { ...RUNNING, ...servers(OLDEST, '0+60x30', '0+60x30', '0x30') }, firesAt: 17 },
    { when: 'the queue is paused', series: { ...PAUSED, ...all(OLDEST, '0+60x30') } },
    { when: 'only one server says so', series: { ...RUNNING, ...servers(OLDEST, '0x30', '0x30', '9000+60x30') } },
  ],
  CompassoBacklogGrows: troubleCases('growing_backlog', 2),
  CompassoNoProgress: troubleCases('no_progress', 2),
  CompassoUntakenJob: troubleCases('untaken_job', 2),
  CompassoDeadlock: troubleCases('deadlock', 2),
  CompassoOldLease: troubleCases('old_lease', 2),
  CompassoUnconverted: troubleCases('unconverted', 2),
  CompassoQueuesHidden: [
    { when: 'one scrape lacks the token', series: servers('hidden_queues', '0 2x8', '0x9', '0x9'), firesAt: 2 },
    { when: 'all scrapes send it', series: all('hidden_queues', '0x9') },
  ],
  CompassoJobsWithoutWorker: [
    ...troubleCases('no_worker', 3),
    { when: 'the servers know that the jobs are meant to wait', series: { ...UNATTENDED, ...WATCHED } },
  ],
  CompassoQueueNearLimit: [
    { when: 'its jobs add up to 81 %', series: { ...LIMITED, ...all(jobs('delayed'), '30 31x8') }, firesAt: 2 },
    { when: 'only one server says so', series: { ...LIMITED, ...servers(jobs('delayed'), '30x9', '30x9', '50x9') } },
    { when: 'a long queue has no limit', series: { ...LIMITED, ...all(jobs('waiting', 'orders'), '5000x9') } },
  ],
  CompassoJobsFillMemory: [
    { when: 'jobs take over 80 %', series: { ...MEMORY, ...all('job_entries', '800 801x8') }, firesAt: 2 },
    { when: 'only one server says so', series: { ...MEMORY, ...servers('job_entries', '800x9', '800x9', '999x9') } },
  ],
  CompassoNoActiveListener: [
    { when: 'both wait', series: listeners('listener_active', '1 0x8', '0x9'), firesAt: 2 },
    { when: 'both are down', series: listeners('up', '0x9', '0x9'), firesAt: 1 },
    {
      when: 'the standby takes over',
      series: { ...listeners('up', '1x9', '1x9'), ...listeners('listener_active', '1 0x8', '0 0 1x7') },
    },
    { when: 'the cluster has no listener', series: all('up', '1x9') },
  ],
  CompassoConsumerHangs: [
    { when: 'a message stays unacked', series: { [unacked('memory')]: '0+60x9' }, firesAt: 3 },
    { when: 'its queue is replicated', series: { [unacked('replicated')]: '0+60x9', [unacked('memory')]: '5x9' } },
  ],
  CompassoUnroutableMessages: [
    { when: 'the first ones are dropped', series: { [unroutable('shop')]: '_ _ 7x5' }, firesAt: 2 },
    { when: 'nobody reads the events of Celery', series: { [unroutable('celeryev')]: '1+9x9' } },
  ],
  CompassoDeadLettersDropped: [
    { when: 'one is dropped', series: { [LOST_LETTERS]: '0 0 1x5' }, firesAt: 2 },
    { when: 'that was long ago', series: { [LOST_LETTERS]: '4x9' } },
  ],
  CompassoPublishersBlocked: [
    { when: 'a publisher stays blocked', series: listeners('listener_blocked_publishers', '0 1x9'), firesAt: 6 },
    { when: 'publishers wait for a moment', series: listeners('listener_blocked_publishers', '0 3 3 0x6') },
  ],
}
