/** Reads the views in a server's journal, without opening its directory. */
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { readSegment } from '../../core/records/journal.ts'
import { PRIVATE } from '../../platform/disk/private-folder.ts'
import type { View } from '../../protocol/replica.ts'
import { findSegments, segmentPath } from '../../store/journal/segments.ts'

export async function viewsInJournal(directory: string): Promise<View[]> {
  const folder = join(directory, PRIVATE)
  const views: View[] = []
  for (const number of (await findSegments(folder)).used)
    for (const record of readSegment(await readFile(segmentPath(folder, number)), number).records)
      if (record.type === 'known') views.push(record.view)
      else if (record.type === 'installed') views.push(record.installed.view)
  return views
}
