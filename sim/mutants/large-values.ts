/** Errors against H3 to H7, in the servers and the library, which the program `largeValues` of sim/amqp must find. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, file: string, find: string, replace: string]

const IDLE = 'server/queues/uploads/idle-uploads.js'
const COMMIT = 'client/large/commit.js'

const ROWS: readonly Row[] = [
  ["H3, a dead sender's upload stays", IDLE, '++last.checks >= CHECKS', 'false'],
  ["H3, a slow sender's upload is ended", IDLE, 'last?.stored !== upload.stored', 'last === undefined'],
  ['H4, an erased result is read', 'server/queues/uploads/pieces.js', "message === 'hidden' ||", ''],
  [
    'H5, pieces are joined in another order',
    'client/large/transfer.js',
    'Buffer.concat(parts)',
    'Buffer.concat(parts.reverse())',
  ],
  [
    'H6, an older worker gets a large job',
    'services/queues/leasing.js',
    'isLarge(job) && body.large !== true',
    'false',
  ],
  ['H6, a large job shares its lease', 'services/queues/message.js', 'LARGE_BYTES = 1 << 20', 'LARGE_BYTES = 1'],
  ['H6, an older reader gets no result', 'server/queues/read-replies.js', 'fieldsOf(replyTo).large === true', 'true'],
  ['H7, a second upload draws its id', COMMIT, 'sha256Of(id).slice(0, 32)', 'randomUUID()'],
  ['H7, the refusal of a piece is final', COMMIT, '|| error.retriable', '|| true'],
]

export const LARGE_VALUE_MUTANTS: readonly Mutant[] = ROWS.map(([name, file, find, replace]) => ({
  name: `large values: ${name}`,
  profile: 'amqp largeValues',
  seeds: 60,
  file,
  find,
  replace,
}))
