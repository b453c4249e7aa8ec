/** The peers that a node's folder has left behind, when it was moved or copied to other hosts (J9). */
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { areApart } from '../../protocol/belonging.ts'
import { unusable } from '../base/start-error.ts'
import type { Config } from '../config/config.ts'
import { readPeer, showPeer } from '../config/peers.ts'
import { replaceFileSync } from '../disk/atomic.ts'
import { avoidAddresses } from '../net/former-addresses.ts'
import { notedPeers } from './peers-note.ts'

/** Only the newest are kept. */
const MAX_FORMER = 500

const fileIn = (dataDir: string): string => join(dataDir, '.former-peers')
export const entriesOf = (list: string): string[] => list.split(',').filter((entry) => readPeer(entry) !== null)

/** The list with which the folder has last run, if the present one is apart from it. */
export function listLeft({ dataDir, peers }: Config): string[] {
  const noted = entriesOf(notedPeers(dataDir) ?? '')
  return areApart(noted, peers.map(showPeer)) ? noted : []
}

/** Empty if there is no note that this user can read. */
export function formerPeers(dataDir: string): string[] {
  try {
    return existsSync(fileIn(dataDir)) ? entriesOf(readFileSync(fileIn(dataDir), 'utf8').trim()) : []
  } catch {
    return []
  }
}

/** @throws {StartError} */
export function noteFormerPeers(dataDir: string, entries: readonly string[]): void {
  const list = [...new Set(entries)].slice(-MAX_FORMER).join()
  if (list === formerPeers(dataDir).join()) return
  try {
    if (list === '') rmSync(fileIn(dataDir))
    else replaceFileSync(fileIn(dataDir), `${list}\n`)
  } catch (error) {
    throw unusable(dataDir, error)
  }
}

/** Keeps this thread from their servers and listeners. The note is read each time, because it may come later. */
export function avoidFormerPeers({ dataDir, peers, advertiseHost, peerPort, amqpPort, portOffset }: Config): void {
  const inUse = [advertiseHost.toLowerCase(), ...peers.map(({ host }) => host)]
  const ports = amqpPort === null ? [peerPort] : [peerPort, amqpPort]
  avoidAddresses(() =>
    formerPeers(dataDir).flatMap((entry) => {
      const { host, offset } = readPeer(entry)!
      return inUse.includes(host) ? ports.map((port) => `${host}:${port - portOffset + offset}`) : host
    }),
  )
}
