/** Finds out whether a cluster needs a login or a key on every port. */
import { createDoor, followsGuest } from '../../platform/config/access.ts'
import type { Config } from '../../platform/config/config.ts'
import { probe } from './probe.ts'

const LIMIT_MS = 2000

/** Unless the variables or the data folder tell it, the brokers do in their handshakes. */
export async function isClusterClosed(config: Config): Promise<boolean> {
  const { isClosed } = createDoor(config)
  if (isClosed || !followsGuest(config)) return isClosed
  return (await Promise.all(config.brokerUrls.map(needsLogin))).includes(true)
}

async function needsLogin(url: string): Promise<boolean> {
  if ((await probe(url)) !== 'there') return false
  const { dial } = await import('../../platform/net/zmtp/zmtp.ts')
  return new Promise((resolve) => {
    const end = (isNeeded: boolean): void => {
      clearTimeout(timer)
      connection.close()
      resolve(isNeeded)
    }
    const timer = setTimeout(end, LIMIT_MS, false)
    const connection = dial(url, {
      heartbeats: false,
      onMessage() {},
      onLoginNeeded: () => end(true),
      onRefused: () => end(true),
      onOpen: () => end(false),
    })
  })
}
