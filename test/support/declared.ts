import { CATALOG } from '../../src/services/logs.ts'
import type { Readable } from '../../src/store/files/lines.ts'
import type { WholeLog } from '../../src/store/files/whole.ts'

/** A file as a whole log, with the declaration that the services have for its name. */
export const declared = (file: Readable | null | undefined): WholeLog | null =>
  file ? { ...file, declared: CATALOG.of(file.log) } : null
