/** Recognises the folder of a cluster of one, which would serve without any peer. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../../platform/config/config.ts'
import { RULES_LOG } from '../../protocol/levels.ts'
import { CUTS_LOG } from '../../protocol/storage.ts'
import { DEFINITION_PREFIX, MARKS } from '../../protocol/stored-definitions.ts'
import { hasOneServer } from '../../ref/state-file.ts'

/** A cluster writes to these files by itself, and its listener writes these lines of the routes. */
const OF_CLUSTER = [CUTS_LOG, RULES_LOG].map((log) => `${log}.jsonl`)
const OF_TERM = /"op":"(?:hold|release)"/

/** The listener also stores the users and policies of its settings, and would store them again in another cluster. */
const isOfSettings = (line: string): boolean =>
  line.includes(`"name":"${DEFINITION_PREFIX}`) && !line.includes(MARKS.provisioned)

/** @returns null for any other folder; `unused` if no client has written to it */
export function loneFolder({ dataDir, name }: Config): 'used' | 'unused' | null {
  if (!hasOneServer(dataDir)) return null
  try {
    const directory = join(dataDir, name)
    return readdirSync(directory).some((entry) => hasWrites(directory, entry)) ? 'used' : 'unused'
  } catch {
    // The server reports what is wrong with its folder.
    return null
  }
}

function hasWrites(directory: string, entry: string): boolean {
  if (OF_CLUSTER.includes(entry)) return false
  const path = join(directory, entry)
  if (entry !== 'routes.jsonl') return entry === 'archive' || (entry.endsWith('.jsonl') && statSync(path).size > 0)
  const lines = readFileSync(path, 'latin1').split('\n')
  return lines.some((line) => line !== '' && !OF_TERM.test(line) && !isOfSettings(line))
}
