import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Config } from '../../config/config.ts'
import { clusterKeyFile } from '../../keys/cluster-key.ts'

/** The launcher's servers let the system choose their peer ports, and no system chooses one below this by default. */
const FIRST_CHOSEN_PORT = 32_768

/**
 * Recognises the folder of a node of 0.4.0 or earlier, which has no mark: ref has one server with a fixed peer port.
 * Compose has such ports too, but keeps its key in a volume. A node can run every folder that this takes for its own.
 */
export function hasRunAsSingleNode({
  dataDir,
  keysDir,
  peerPort,
}: Pick<Config, 'dataDir' | 'keysDir' | 'peerPort'>): boolean {
  try {
    const { ranks, view } = JSON.parse(readFileSync(join(dataDir, 'ref', 'ref_servers.json'), 'utf8'))
    const port = Number(new URL(view.members[0].endpoint.peer).port)
    return ranks.length === 1 && (port === peerPort || port < FIRST_CHOSEN_PORT) && existsSync(clusterKeyFile(keysDir))
  } catch {
    return false
  }
}
