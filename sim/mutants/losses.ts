/** Mutants of the code that gives up damaged lines. (mutants.ts says what a mutant is.) */
import type { Mutant } from './mutant.ts'

const BACKLOG = 'server/queues/lost-backlog.js'

const ofQueues = (name: string, file: string, find: string, replace: string): Mutant => {
  return { name, profile: 'amqp losses', seeds: 100, file, find, replace }
}

export const LOSS_MUTANTS: readonly Mutant[] = [
  ofQueues('Q96: a lost job is dropped', 'server/queues/sweeper.js', 'isLostMessage(state.storage, n)', 'false'),
  ofQueues('Q96: a lost job waits for a worker', 'server/queues/damage.js', '!isParked(queue, job.n, now())', 'false'),
  ofQueues('Q96: a backlog forgets its lost jobs', BACKLOG, 'gap === undefined', 'true'),
  ofQueues(
    'Q96: a lost message in memory dies twice',
    BACKLOG,
    'new Set(await lostByNumber(queue, upTo))',
    'new Set()',
  ),
  ofQueues('Q96: a dead job gets the number of a done one', BACKLOG, 'items.length > 0', 'false'),
  ofQueues('Q96: a load passes over a gap at the switch', BACKLOG, 'stale || hasNewGap', 'stale'),
  ofQueues('Q97: an unreadable take keeps its lease', 'server/queues/write-replies.js', 'hasNoCopy &&', 'false &&'),
  {
    name: 'losses: a majority gives up what another server has',
    file: 'services/storage/compactions.js',
    find: 'agreeing.length < pending.ranks.length',
    replace: 'false',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
  {
    name: 'losses: a server agrees although it has the bytes',
    file: 'store/compaction/scheduler.js',
    find: '!lacksAll(scheduler, inputs, pending.lost)',
    replace: 'false',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
  {
    name: 'losses: the state does not record them',
    file: 'services/storage/compactions.js',
    find: 'loss?.gaps.length',
    replace: 'false',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
  {
    name: 'losses: a whole line goes with the damaged ones',
    file: 'store/compaction/gaps.js',
    find: '.lastIndexOf(NEWLINE) + 1',
    replace: '.lastIndexOf(NEWLINE, -400) + 1',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
  {
    name: 'losses: a damaged file is kept',
    file: 'store/compaction/plan.js',
    find: 'if (filtered.isDamaged)',
    replace: 'if (false)',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
  {
    name: 'losses: a damaged live file is folded',
    file: 'core/writes/capture.js',
    find: '!SEGMENT_PATH.test(path)',
    replace: 'false',
    profile: 'damaged disks, cuts',
    seeds: 40,
  },
]
