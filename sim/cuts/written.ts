/** K39: the summaries that a server may have made while it wrote the messages. */

import { spans } from '../../src/core/records/lines.ts'
import { BlockSums } from '../../src/core/records/sums.ts'
import type { Application } from '../../src/protocol/service.ts'
import type { BuildOptions } from '../../src/store/compaction/build.ts'
import { chunksUpTo, type FileAccess } from '../../src/store/compaction/file-access.ts'
import { Growth } from '../../src/store/compaction/growth.ts'
import { archivedOf } from '../../src/store/compaction/manifest.ts'
import type { WrittenMessages } from '../../src/store/compaction/summary.ts'

/** @param halves how many halves of the new messages the server has counted. It gets the newest ones first. */
export function writtenMessages(
  { catalog }: Application,
  access: FileAccess,
  { previous, position }: BuildOptions,
  halves: number,
): WrittenMessages | null {
  const log = catalog.publications
  if (halves === 0 || !access.logs.includes(log)) return null
  const lines = [...chunksUpTo(access, log, archivedOf(previous, log).head.bytes, position)].flatMap((chunk) =>
    [...spans(chunk)].map(([start, end]) => chunk.subarray(start, end)),
  )
  const growth = new Growth(catalog, previous)
  // An earlier proposal may have been replaced.
  for (const seal of [((previous?.position ?? 0) + position) >> 1, position]) growth.seal(seal)
  for (const line of lines.slice(0, (halves * lines.length) >> 1).reverse()) growth.add(log, line)
  const sums = new BlockSums()
  sums.update(access.read(`${log}.jsonl`, 0, Number.POSITIVE_INFINITY))
  return { summaries: growth.summariesUpTo(position), file: sums.encode() }
}
