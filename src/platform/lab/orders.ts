/**
 * The file in `LAB_DIR` in which the console orders faults where there is no launcher. It is a file because a paused or
 * restarted server can read it without a port. Its first line is a signature, made with the cluster's key.
 */
import { createHmac } from 'node:crypto'
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Fault } from '../../protocol/faults.ts'
import type { ClusterKey } from '../keys/cluster-key.ts'
import { isSameSecret } from '../keys/tokens.ts'

export type Orders = {
  /** Replaces all orders. @throws if the folder cannot be written */
  write(faults: readonly Fault[]): void
  /** The faults whose time is not up. None if the file is missing, or was not signed with the key. */
  read(): Fault[]
}

export function openOrders(folder: string, key: ClusterKey): Orders {
  const path = join(folder, 'faults')
  const secret = key.secretFor('lab')
  const sign = (text: string): string => createHmac('sha256', secret).update(text).digest('hex')
  return {
    write(faults) {
      const text = JSON.stringify(faults)
      // The servers may run as another user.
      writeFileSync(`${path}.new`, `${sign(text)}\n${text}\n`, { mode: 0o644 })
      renameSync(`${path}.new`, path)
    },
    read() {
      const [signature = '', text = ''] = linesOf(path)
      return isSameSecret(signature, sign(text)) ? (JSON.parse(text) as Fault[]).filter(isInEffect) : []
    },
  }
}

function linesOf(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n')
  } catch {
    return []
  }
}

/** If the machine's clock is set back, a fault ends early instead of lasting for that much longer. */
function isInEffect({ until, seconds }: Fault): boolean {
  const leftMs = until - Date.now()
  return leftMs > 0 && leftMs <= (seconds + 1) * 1000
}
