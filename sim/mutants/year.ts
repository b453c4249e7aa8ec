/** Errors that show only in an old cluster, which the rules in sim/year must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, trial: string, file: string, find: string, replace: string]

const ROWS: readonly Row[] = [
  ['a full disk stops consumers', 'defaults caps disk', 'protocol/disk.js', "use === 'drains'", 'false'],
  [
    'the fallback overrides a queue',
    'checklist limits age-of-payloads',
    'protocol/storage.js',
    'const own = channels.get(channel);',
    'const own = fallback ?? channels.get(channel);',
  ],
  [
    'a new queue keeps everything',
    'defaults history week',
    'services/channels/channel.js',
    'expires === true',
    'false',
  ],
  [
    'acked AMQP messages have no common bound',
    'defaults history over-amqp',
    'protocol/storage.js',
    'policy.builtIn === true || isListenerPolicy(policy)',
    'policy.builtIn === true',
  ],
  [
    'default history may take the whole disk',
    'defaults history payloads',
    'store/compaction/default-history.js',
    'const SHARE = 1 / 4;',
    'const SHARE = 1;',
  ],
  [
    'the bound takes what a program has asked to keep',
    'defaults history results',
    'protocol/storage.js',
    'policy.builtIn === true ||',
    'policy.builtIn === true || policy.asked === true ||',
  ],
  [
    'dead jobs stop other queues',
    'defaults caps dead-jobs',
    'services/queues/admission.js',
    'queue.dead >= maxIdle(allQueues)',
    '[...allQueues.byName.values()].some(({ dead }) => dead >= maxIdle(allQueues))',
  ],
  [
    'a small server keeps all recent names',
    'defaults history names',
    'services/queues/name-keeping.js',
    'Math.min(least, recent)',
    'least',
  ],
  [
    'closed names stay when the memory falls',
    'defaults history names',
    'services/queues/name-limits.js',
    'maxClosedNames(queues) < before',
    'false',
  ],
  [
    'more memory brings no more names',
    'defaults history names',
    'services/queues/name-limits.js',
    'other !== rank && ',
    '',
  ],
  ['names of closed jobs never end', 'checklist ends job', 'services/queues/name-keeping.js', '!policy?.ms', 'true'],
  [
    'the names of a backlog have no limit',
    'checklist caps kept-names',
    'services/queues/admission.js',
    'countOtherNames(queue) < share',
    'true',
  ],
  [
    'a deleted queue leaves its channel',
    'defaults ends temporary-queue',
    'services/ends.js',
    'names.size === 0',
    'true',
  ],
  [
    'the state keeps the deletions of ended channels',
    'defaults ends temporary-queue',
    'services/ends.js',
    'policies.deletions?.delete(channel)',
    'false',
  ],
  [
    'a deleted AMQP queue is erased',
    'defaults costs deleted-amqp-queue',
    'amqp/listener/queues/replicated.js',
    'import { isCopiesName }',
    'const isCopiesName = () => true; import {}',
  ],
  [
    'each compaction reads the segments of dead jobs',
    'defaults costs compaction',
    'store/compaction/filter.js',
    'part.held === 0 || sumsPins(this.#options.level)',
    'part.held === 0',
  ],
  [
    'segments have no index',
    'checklist costs long-lived-job',
    'store/files/files.js',
    'this.#archiveIndex.of(file.segment)',
    'undefined',
  ],
  [
    'a logout is remembered for ever',
    'defaults ends logout',
    'services/accounts/sessions.js',
    'endedSessions.delete(old);',
    '',
  ],
  ['a cap warns only when it is nearly full', 'defaults caps schedules', 'protocol/caps.js', '[0.5, 0.9]', '[0.9]'],
  [
    'a service that writes has no habit',
    'defaults coverage',
    'services/index.js',
    '[...SERVICES, ...ACCOUNTS.internal]',
    "[...SERVICES, ...ACCOUNTS.internal, { ...SERVICES.find(({ name }) => name === 'play'), name: 'play:again' }]",
  ],
]

export const YEAR_MUTANTS: readonly Mutant[] = ROWS.map(([name, trial, file, find, replace]) => ({
  name: `year: ${name}`,
  profile: `year ${trial}`,
  seeds: 1,
  file,
  find,
  replace,
}))
