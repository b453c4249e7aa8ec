/** Errors in uploads and in the removal of their pieces: one for each of H1 to H7. */
import type { Mutant } from './mutant.ts'

type Row = [name: string, profile: string, file: string, find: string, replace: string]

const [QUEUES, CUTS] = ['calm, queues, large', 'calm, queues, cuts, large']
const [COMMIT, STATE] = ['services/queues/uploads/commit.js', 'services/queues/uploads/state.js']
const [SERVICES, FILTER] = ['services/queues/uploads/services.js', 'store/compaction/filter.js']

const ROWS: readonly Row[] = [
  ['H1: two commits claim one upload', QUEUES, STATE, 'upload.isClaimed = true', 'upload.isClaimed = false'],
  ['H2: a held line loses its pieces', CUTS, FILTER, "channel) === 'expired'", "channel) !== 'stays'"],
  ['H3: pieces outlive their line', CUTS, FILTER, "channel) === 'expired'", 'channel) === null'],
  ['H4: an erasure leaves unneeded pieces', CUTS, FILTER, 'this.#erasing?.mayOwnPiece(line)', 'false'],
  [
    'H5: pieces are joined as they arrived',
    QUEUES,
    COMMIT,
    'bytes, pieces, preview',
    'bytes, pieces: pieces.toSorted((a, b) => a - b), preview',
  ],
  [
    'H6: any take gets a large job',
    QUEUES,
    'services/queues/leasing.js',
    'isLarge(job) && body.large !== true',
    'false',
  ],
  [
    'H7: a publication counts although its upload has ended',
    QUEUES,
    SERVICES,
    'body.uploads, () => null)',
    'body.uploads, () => null) && null',
  ],
]

export const UPLOAD_MUTANTS: readonly Mutant[] = ROWS.map(([name, profile, file, find, replace]) => ({
  name: `uploads, ${name}`,
  profile,
  seeds: 60,
  file,
  find,
  replace,
}))
