/**
 * Tells a gap in the positions from a line that is about to be written. A server writes its files one after the other, so in
 * a running cluster a position may be missing for a moment although later ones are there.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { linesIn, maySwitchCause } from './lines.ts'
import { longestFiles } from './longest.ts'
import type { End } from './merged.ts'

const LOOKS = 30
const LOOK_MS = 100

export const describeGap = ({ position, linesBeyond }: Omit<End, 'offsets'>): string =>
  `position ${position} is in no file, and ${linesBeyond === 1 ? '1 line lies' : `${linesBeyond} lines lie`} beyond it`

export const GAP_ADVICE = 'if the cluster was killed, start it once; otherwise a file is missing or has lost lines'

/** Whether a server writes the missing position within three seconds. */
export async function isBeingWritten(dataDir: string, end: End): Promise<boolean> {
  for (let look = 0; look < LOOKS; look++) {
    if (await hasArrived(dataDir, end)) return true
    await sleep(LOOK_MS)
  }
  return false
}

/** All earlier positions have been read, so the missing one can only be the first new line of a file. */
async function hasArrived(dataDir: string, { position, offsets }: End): Promise<boolean> {
  const { manifest, files } = await longestFiles(dataDir)
  if (position <= (manifest?.position ?? 0)) return true
  for (const file of files) {
    const [before, offset = 0] = offsets.find(([{ log }]) => log === file.log) ?? []
    const start = file.start + (before?.from === file.from ? offset - before.start : 0)
    try {
      for await (const lines of linesIn({ ...file, segments: [], start }, () => {})) {
        const first = lines.find(({ n }) => n >= position)
        if (first?.n === position) return true
        if (first !== undefined) break
      }
    } catch (error) {
      // A file that a switch has replaced is read at the next look.
      if (!maySwitchCause(error)) throw error
    }
  }
  return false
}
