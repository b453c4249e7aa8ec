/** Errors in the stored users, virtual hosts, permissions and policies, which the program `provisioning` must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, file: string, find: string, replace: string]

const LISTENER = 'amqp/listener'
const STORED = `${LISTENER}/definitions/stored`
const MERGE = `${STORED}/merge.js`

const ROWS: readonly Row[] = [
  [
    'D41: a missing file removes its users',
    MERGE,
    'return lacksUsers && (!hasFile || userOf(item) !== undefined)',
    'return false',
  ],
  [
    'D41: a user that leaves the file stays',
    MERGE,
    'return lacksUsers && (!hasFile || userOf(item) !== undefined)',
    'return true',
  ],
  ['D41: a stored password wins over the file', MERGE, ' && haveSamePassword(given, old)', ''],
  ['D41: a deleted guest returns', MERGE, 'marks.has(MARKS.lostGuest) || items', 'items'],
  ['D42: a hash is stored in the clear', `${STORED}/format.js`, '{ sealed })', '{ sealed, secret })'],
  [
    'D43: a change is confirmed before it is stored',
    `${STORED}/stored.js`,
    'await this.#write(batch.flatMap(({ routes }) => routes))',
    'void this.#write(batch.flatMap(({ routes }) => routes))',
  ],
  [
    'D43: a replaced listener admits a deleted user',
    `${LISTENER}/listener.js`,
    'this.#hasOthers || standing.vhosts.stored.isProvisioned',
    'false',
  ],
  // The loss of its permissions would close them too.
  [
    'D43: a deleted user keeps its connections',
    `${STORED}/in-force.js`,
    'this.#endings.get(name).abort();',
    'this.#narrowings.clear();',
  ],
  ['D43: a narrowed permission leaves its connections open', `${STORED}/in-force.js`, 'narrowed.push(subject);', ';'],
  ['D43: a running queue keeps its policy', `${LISTENER}/vhost.js`, 'queue.changeArguments(settings);', ''],
  [
    'D43: a message that was delivered before a policy makes an empty letter',
    `${LISTENER}/queues/queue.js`,
    'needsMessage || this.#recalling',
    'this.#recalling',
  ],
  ['D44: an older listener gets a term', 'services/queues/listeners/hold.js', 'routes.has(MARKS.provisioned)', 'false'],
  ['D45: guest is admitted until the users are read', `${STORED}/follow.js`, 'new Set([MARKS.hadUsers])', 'new Set()'],
  ['D46: a deleted virtual host keeps its queues', `${LISTENER}/vhost-removal.js`, 'queue.delete()', 'null'],
  [
    'D46: the next term does not go on with a deletion',
    `${LISTENER}/vhosts.js`,
    'await this.stored.finishDeletions();',
    '',
  ],
]

export const STORED_MUTANTS: readonly Mutant[] = ROWS.map(([name, file, find, replace]) => ({
  name: `stored users: ${name}`,
  profile: 'amqp provisioning',
  seeds: 100,
  file,
  find,
  replace,
}))
