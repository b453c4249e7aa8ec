/**
 * A node notes its peers in DATA_DIR, so that the launcher does not take that folder for a whole cluster. Its empty
 * servers would replace the peers, and then two clusters with one identity would accept writes.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { commandName } from '../platform/base/installation.ts'
import { StartError } from '../platform/base/start-error.ts'
import type { Config } from '../platform/config/config.ts'
import { showPeer } from '../platform/config/peers.ts'

const noteIn = (dataDir: string): string => join(dataDir, '.peers')
const countServers = (dataDir: string): number =>
  readdirSync(dataDir).filter((name) => /^server-\d+$/.test(name)).length

/** A node that runs alone on existing data keeps the note, because its operator may only have forgotten the peers. */
export function notePeers({ dataDir, peers }: Config): void {
  const note = noteIn(dataDir)
  const text = `${peers.map(showPeer).join()}\n`
  try {
    mkdirSync(dataDir, { recursive: true })
    if (peers.length === 1 && countServers(dataDir) === 0) rmSync(note, { force: true })
    if (peers.length > 1 && !(existsSync(note) && readFileSync(note, 'utf8') === text)) writeFileSync(note, text)
  } catch {
    // The server reports a folder that is full or cannot be used.
  }
}

/** Removes a note that no longer holds. @throws {StartError} if some servers of this folder's cluster are elsewhere */
export function requireNoPeers(dataDir: string): void {
  const note = noteIn(dataDir)
  if (!existsSync(note)) return
  const peers = readFileSync(note, 'utf8').trim()
  const servers = countServers(dataDir)
  if (servers > 0 && servers < peers.split(',').length)
    throw new StartError(
      `${dataDir} belongs to one of several nodes; run ${commandName()} node --peers ${peers}. ` +
        `If the others are gone for good, delete ${note}`,
    )
  rmSync(note)
}
