/** Says what the files hold, and what a cut would remove. It folds nothing and writes nothing. */
import { PUBLICATIONS } from './expiry.ts'
import type { Owner } from './manifest.ts'
import { keptBytes } from './plan.ts'
import type { Shelf } from './shelf.ts'
import { Sieve, type SiftOptions, Tally } from './sift.ts'

/** The erasures and rules may be ones that nobody has asked for yet. Without any, it says what is there. */
export type SurveyOptions = Omit<SiftOptions, 'cutsRule' | 'eager'>

export type Surveyed = {
  /** The size of pieces and live file. */
  bytes: number
  /** For each channel, what would stay, and what would expire that has not yet. Other lines have an empty name. */
  stays: Owner[]
  goes: Owner[]
  floors: [name: string, n: number][]
}

export type Survey = {
  files: Record<string, Surveyed>
  /** The number of lines of each erasure. */
  erasures: [n: number, lines: number][]
  /** The bytes that would be freed, and those that must be written for that. */
  freed: number
  room: number
  /** How many messages would expire, but stay in the files for their open jobs. */
  held: number
}

export function survey(shelf: Shelf, options: SurveyOptions): Survey {
  const sieve = new Sieve(shelf, { ...options, cutsRule: null, eager: true })
  const held = sieve.expired.get(PUBLICATIONS)?.held ?? 0
  const result: Survey = { files: {}, erasures: [...sieve.counts], freed: 0, room: 0, held }
  for (const { log, parts, floors } of sieve.logs.values()) {
    const stays = new Tally()
    let bytes = 0
    for (const sifted of parts) {
      bytes += sifted.part.bytes
      result.freed += sifted.part.dead
      if (sifted.part.dead > 0) result.room += keptBytes(sifted)
      for (const owner of sifted.part.owners) stays.addAll(owner)
    }
    const goes = sieve.expired.get(log)?.owners ?? []
    result.files[log] = { bytes, stays: stays.owners, goes, floors: [...floors] }
  }
  return result
}
