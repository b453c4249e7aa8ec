/** Removes the folder of a temporary cluster. */
import { rmSync } from 'node:fs'

/** A write that was under way may add a file while the folder is being emptied. */
const ATTEMPTS = 5

/** @returns null, or one line that says why the folder is still there */
export function removeFolder(folder: string): string | null {
  for (let attempt = 1; ; attempt++) {
    try {
      rmSync(folder, { recursive: true, force: true })
      return null
    } catch (error) {
      if (attempt === ATTEMPTS) return `${folder} could not be removed (${(error as NodeJS.ErrnoException).code})`
    }
  }
}
