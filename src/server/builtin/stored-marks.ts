/** J4: keeps the deputy's marks in `private/marks.json`. If that file is missing or damaged, the server knows fewer. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { privateFolder } from '../../platform/disk/private-folder.ts'
import { isMap } from '../../protocol/envelope.ts'
import { type Cluster, isMarks, type Marks } from '../../protocol/replica.ts'

const pathIn = (directory: string): string => join(privateFolder(directory), 'marks.json')

export function loadMarks(directory: string, cluster: Cluster): Marks {
  try {
    const stored = readChecked(readFileSync(pathIn(directory), 'utf8'))
    return isMap(stored) && stored.cluster === cluster && isMarks(stored.marks) ? stored.marks : {}
  } catch {
    return {}
  }
}

export type MarksFile = {
  /** Writes the marks in the background if they have changed, so that no view change waits for them. */
  update(): void
  /** Resolves when nothing is being written. */
  finish(): Promise<void>
}

export function createMarksFile(directory: string, current: () => { cluster: Cluster; marks: Marks }): MarksFile {
  let written = JSON.stringify(current().marks)
  let writing: Promise<void> | null = null
  const hasChanged = (): boolean => JSON.stringify(current().marks) !== written
  const write = async (): Promise<void> => {
    try {
      do {
        const stored = current()
        await replaceFile(pathIn(directory), showChecked(stored))
        written = JSON.stringify(stored.marks)
      } while (hasChanged())
    } catch {
      // The journal reports a disk that is full or fails. The next heartbeat tries again.
    }
    writing = null
  }
  return {
    update() {
      if (writing === null && hasChanged()) writing = write()
    },
    finish: () => writing ?? Promise.resolve(),
  }
}
