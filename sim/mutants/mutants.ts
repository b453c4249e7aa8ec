/**
 * Mutants: deliberate errors in the core, each a rule that is removed or bent. If the simulator did not find a mutant, it would
 * not find a similar mistake either. `find` must occur exactly once in the compiled file.
 */

import { BELONGING_MUTANTS } from './belonging.ts'
import { CAPTURE_MUTANTS } from './captures.ts'
import { CARELESS_MUTANTS } from './careless.ts'
import { CONVERSION_MUTANTS } from './conversion.ts'
import { CUT_MUTANTS } from './cuts.ts'
import { DIRECT_MUTANTS } from './direct.ts'
import { DISK_MUTANTS } from './disk.ts'
import { HANDLER_MUTANTS } from './handlers.ts'
import { ISSUER_MUTANTS } from './issuers.ts'
import { JOB_MUTANTS } from './jobs.ts'
import { LARGE_VALUE_MUTANTS } from './large-values.ts'
import { LEVEL_MUTANTS } from './levels.ts'
import { LINE_TAKE_MUTANTS } from './line-takes.ts'
import { LISTENER_MUTANTS } from './listener.ts'
import { LIST_MUTANTS } from './lists.ts'
import { LOSS_MUTANTS } from './losses.ts'
import type { Mutant } from './mutant.ts'
import { NAMESAKE_MUTANTS } from './namesakes.ts'
import { QUEUE_MUTANTS } from './queues.ts'
import { RECORD_MUTANTS } from './records.ts'
import { REFUSAL_MUTANTS } from './refusals.ts'
import { RESULT_MUTANTS } from './results.ts'
import { REUSED_ID_MUTANTS } from './reused-ids.ts'
import { SALVAGE_MUTANTS } from './salvage.ts'
import { STORED_MUTANTS } from './stored.ts'
import { TENANT_MUTANTS } from './tenants.ts'
import { TIME_MUTANTS } from './time.ts'
import { UPLOAD_MUTANTS } from './uploads.ts'
import { WORKFLOW_MUTANTS } from './workflows.ts'
import { YEAR_MUTANTS } from './year.ts'

export const MUTANTS: readonly Mutant[] = [
  {
    name: 'R1: ordered before all have promised',
    file: 'core/writes/ordering.js',
    find: 'event.clock > clockBound || ',
    replace: '',
    profile: 'calm',
    seeds: 20,
  },
  {
    name: 'what another cluster says is believed',
    file: 'core/replica.js',
    find: ' || message.cluster !== replica.cluster',
    replace: '',
    profile: 'crashes',
    seeds: 40,
  },
  {
    name: 'R2: ordered before a quorum holds it',
    file: 'core/writes/ordering.js',
    find: 'events.durableSeq < seq || ',
    replace: '',
    profile: 'blackouts',
    seeds: 300,
  },
  {
    name: 'R8: an ack from another view counts',
    file: 'core/acks.js',
    find: 'if (isOfOurView(replica, ack))',
    replace: '',
    profile: 'half installed',
    seeds: 20,
  },
  {
    name: 'R8: an ack does not name the view that is being installed',
    file: 'core/acks.js',
    find: 'if (view === null)',
    replace: 'if (false)',
    profile: 'half installed',
    seeds: 20,
  },
  {
    name: 'ordered before it is durable here',
    file: 'core/writes/ordering.js',
    find: ' || events.committedSeq < seq)',
    replace: ')',
    profile: 'crash points',
    seeds: 300,
  },
  {
    name: 'ack before fsync',
    file: 'core/acks.js',
    find: 'have[origin] = committedSeq',
    replace: 'have[origin] = receivedSeq',
    profile: 'blackouts',
    seeds: 300,
  },
  {
    name: 'a slow disk claims what it has only promised',
    file: 'core/acks.js',
    find: 'have[origin] = committedSeq',
    replace: 'have[origin] = replica.now < replica.diskPace.slowUntil ? receivedSeq : committedSeq',
    profile: 'slow disks',
    seeds: 40,
  },
  {
    name: 'answered before a quorum holds it',
    file: 'core/writes/answers.js',
    find: 'Math.min(replica.own.durableSeq, replica.own.committedSeq)',
    replace: 'replica.own.committedSeq',
    profile: 'partitions',
    seeds: 100,
  },
  {
    name: 'ack without view',
    file: 'core/acks.js',
    find: 'if (sameView(ack.view, replica.known)) {',
    replace: 'if (true) {',
    profile: 'flapping',
    seeds: 300,
  },
  {
    name: 'R1: an event is made below a promise ahead',
    file: 'core/writes/ahead.js',
    find: 'replica.clock < replica.acks.ahead',
    replace: 'false',
    profile: 'calm',
    seeds: 20,
  },
  {
    name: 'R1: a promise ahead is taken before its events are here',
    file: 'core/acks.js',
    find: 'peer.ackedView = true;',
    replace: 'peer.ackedView = true; peer.ahead = ack.ahead ?? 0;',
    profile: 'lossy',
    seeds: 40,
  },
  {
    name: 'promise taken before its events are here',
    file: 'core/acks.js',
    find: 'if ((events?.receivedSeq ?? 0) < peer.pending.made)',
    replace: 'if (false)',
    profile: 'lossy',
    seeds: 50,
  },
  {
    name: 'have for made',
    file: 'core/acks.js',
    find: 'const made = replica.own?.receivedSeq ?? 0',
    replace: 'const made = replica.own?.committedSeq ?? 0',
    profile: 'storm',
    seeds: 100,
  },
  {
    name: 'R4: no freeze: acknowledges origins outside the view',
    file: 'core/writes/repair.js',
    find: 'if (replica.known.members.some((member) => member.origin === message.origin))',
    replace: 'if (true)',
    profile: 'ref cut',
    seeds: 100,
  },
  {
    name: 'R6: seal from the lower view',
    file: 'core/views/decision.js',
    find: 'installed.view.number > highest.view.number',
    replace: 'installed.view.number < highest.view.number',
    profile: 'gaps',
    seeds: 40,
  },
  {
    name: 'R6: seals are not inherited',
    file: 'core/views/decision.js',
    find: 'const seals = { ...newestRecord?.seals };',
    replace: 'const seals = {};',
    profile: 'churn',
    seeds: 300,
  },
  {
    name: 'R6: decided by one flush instead of all',
    file: 'core/views/decision.js',
    find: 'const have = largestHave(flushes);',
    replace: 'const have = largestHave(flushes.slice(0, 1));',
    profile: 'crashes',
    seeds: 100,
  },
  {
    name: 'repair from a single lagging peer',
    file: 'core/views/decision.js',
    find: 'flushes.filter((flush) => flush.position === target).map((flush) => flush.instance)',
    replace: '[flushes.reduce((a, b) => (a.position <= b.position ? a : b)).instance]',
    profile: 'all down',
    seeds: 40,
  },
  {
    name: 'R7 fetch skipped',
    file: 'core/views/view-change.js',
    find: "if (change.phase === 'fetch' && replica.journal.checkpoint === null && hasAll(replica)) {",
    replace: "if (change.phase === 'fetch' && replica.journal.checkpoint === null) {",
    profile: 'gaps',
    seeds: 40,
  },
  {
    name: 'installed before the record is durable',
    file: 'core/views/view-change.js',
    find: "if (change.phase === 'record' && replica.journal.committed >= change.commitId)",
    replace: "if (change.phase === 'record')",
    profile: 'blackouts',
    seeds: 300,
  },
  {
    name: 'quorum one less',
    file: 'core/writes/ordering.js',
    find: 'seqs[quorum - 1]',
    replace: 'seqs[quorum - 2]',
    profile: 'partitions',
    seeds: 100,
  },
  {
    name: 'the quorum of the view before, while N grows',
    file: 'core/writes/ordering.js',
    find: 'Math.max(replica.installed.view.quorum, replica.known.quorum)',
    replace: 'replica.installed.view.quorum',
    profile: 'scaling',
    seeds: 40,
  },
  {
    name: 'finished origins are remembered for ever',
    file: 'core/views/view-change.js',
    find: 'replica.pastOrigins.clear();',
    replace: '',
    profile: 'crashes',
    seeds: 5,
  },
  {
    name: 'finished origins are forgotten before all have installed the view',
    file: 'core/views/view-change.js',
    find: 'replica.fresh = false;',
    replace: 'replica.fresh = false; replica.pastOrigins.clear();',
    profile: 'churn',
    seeds: 40,
  },
  {
    name: 'half is a quorum',
    file: 'core/ref/state.js',
    find: 'Math.floor(total / 2) + 1',
    replace: 'Math.max(1, Math.floor(total / 2))',
    profile: 'partitions',
    seeds: 300,
  },
  {
    name: 'R3: an empty disk counts',
    file: 'core/ref/state.js',
    find: 'fresh || recorded < markOf(state, rank)',
    replace: 'false',
    profile: 'lost disks',
    seeds: 300,
  },
  {
    name: 'R3: a disk that was set back counts',
    file: 'core/ref/state.js',
    find: 'fresh || recorded < markOf(state, rank)',
    replace: 'fresh',
    profile: 'old backups',
    seeds: 300,
  },
  {
    name: 'R3: join before the newest view is installed',
    file: 'core/ref/next-view.js',
    find: 'if (!isInstalledByAll(state))',
    replace: 'if (false)',
    profile: 'rescaling',
    seeds: 40,
  },
  {
    name: 'two that do not hear each other both stay',
    file: 'core/ref/detector.js',
    find: 'now - since >= LASTING_MS',
    replace: 'false',
    profile: 'splits',
    seeds: 40,
  },
  {
    name: 'who waits for each other to install a view makes no room',
    file: 'core/ref/next-view.js',
    find: 'return !isInstalledByAll(state) && countsFor',
    replace: 'return false && countsFor',
    profile: 'splits and kills',
    seeds: 20,
  },
  {
    name: 'ref throws out whom it has not heard because it stood still',
    file: 'core/ref/ref.js',
    find: 'state.pausedMs += gap;',
    replace: ';',
    profile: 'one at a time',
    seeds: 10,
  },
  {
    name: 'ref tells of a view before it has it on disk',
    file: 'core/ref/ref.js',
    find: "effects.unshift({ type: 'persist'",
    replace: "effects.push({ type: 'persist'",
    profile: 'ref restarts',
    seeds: 2,
  },
  {
    name: 'who is cut off from ref learns of no view',
    file: 'core/views/view-change.js',
    find: ", { type: 'send', to: from, message: stamp(replica, { type: 'behind' }) }",
    replace: '',
    profile: 'one at a time',
    seeds: 10,
  },
  {
    name: 'incarnation kept over a restart',
    file: 'core/ref/make-view.js',
    find: 'origin: stays ? origin : makeOrigin(rank, number)',
    replace: 'origin: makeOrigin(rank, 1)',
    profile: 'upgrade',
    seeds: 50,
  },
  {
    name: 'dedupe window per server',
    file: 'core/writes/ordering.js',
    find: 'const knownOutcome = findHash(replica.window, event.hi, event.lo, event.fingerprint);',
    replace: 'findHash(replica.window, event.hi, event.lo, event.fingerprint); const knownOutcome = NO_OUTCOME;',
    profile: 'storm',
    seeds: 20,
  },
  {
    name: 'R9: the window is empty after a restart',
    file: 'core/restart/remember.js',
    find: 'if (!(n > oldest) || n > position)',
    replace: 'if (true)',
    profile: 'crashes',
    seeds: 100,
  },
  {
    name: 'reads without a barrier',
    file: 'core/writes/reads.js',
    find: 'if (item.clock <= completeClock)',
    replace: 'if (true)',
    profile: 'slow links',
    seeds: 50,
  },
  {
    name: 'no bound on what lags',
    file: 'core/writes/requests.js',
    find: 'if (keptBytes > 2 * replica.options.lagBytes)',
    replace: 'if (false)',
    profile: 'laggards',
    seeds: 60,
  },
  ...ISSUER_MUTANTS,
  ...CARELESS_MUTANTS,
  ...BELONGING_MUTANTS,
  ...SALVAGE_MUTANTS,
  ...REFUSAL_MUTANTS,
  ...REUSED_ID_MUTANTS,
  ...DISK_MUTANTS,
  ...CUT_MUTANTS,
  ...CAPTURE_MUTANTS,
  ...LEVEL_MUTANTS,
  ...TIME_MUTANTS,
  ...QUEUE_MUTANTS,
  ...LINE_TAKE_MUTANTS,
  ...UPLOAD_MUTANTS,
  ...LIST_MUTANTS,
  ...LOSS_MUTANTS,
  ...RECORD_MUTANTS,
  ...HANDLER_MUTANTS,
  ...CONVERSION_MUTANTS,
  ...LISTENER_MUTANTS,
  ...STORED_MUTANTS,
  ...WORKFLOW_MUTANTS,
  ...RESULT_MUTANTS,
  ...NAMESAKE_MUTANTS,
  ...TENANT_MUTANTS,
  ...JOB_MUTANTS,
  ...LARGE_VALUE_MUTANTS,
  ...DIRECT_MUTANTS,
  ...YEAR_MUTANTS,
]

/**
 * @param source the text of the compiled file
 * @throws unless the mutant's `find` occurs there exactly once
 */
export function applyMutant(source: string, { name, file, find, replace }: Mutant): string {
  const times = source.split(find).length - 1
  if (times !== 1) throw new Error(`mutant "${name}": its text occurs ${times} times in ${file}, not once`)
  return source.replace(find, () => replace)
}
