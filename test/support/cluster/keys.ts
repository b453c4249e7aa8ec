/** The cluster key of the tests. With it, a test can ask servers directly, or play a faulty process of the cluster. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Config } from '../../../src/platform/config/config.ts'
import { ClusterKey, clusterKeyFile } from '../../../src/platform/keys/cluster-key.ts'
import { ask as askWith } from '../../../src/platform/net/ask.ts'
import { curveOptions } from '../../../src/platform/net/libzmq/sockets.ts'
import type { Data } from '../../../src/protocol/envelope.ts'

/** A constant, so that a test and the processes that it forks have the same. */
const SECRET = Buffer.alloc(32, 'only for tests')

export const TEST_KEY = new ClusterKey(SECRET)

/** The options that make a socket of ZeroMQ's library a part of the cluster. */
export const INSIDER = curveOptions(TEST_KEY.credentials)

/** Sends one request to ref or to a server. Like a plain ZeroMQ program, it names no port. */
export const ask = (url: string, service: string, data?: Data): Promise<Data> =>
  askWith({ url, port: undefined, credentials: TEST_KEY.credentials }, service, data)

/** Puts the key into a folder that has none. */
export function plantKey(keysDir: string): void {
  if (existsSync(clusterKeyFile(keysDir))) return
  mkdirSync(keysDir, { recursive: true, mode: 0o700 })
  writeFileSync(clusterKeyFile(keysDir), JSON.stringify({ secret: SECRET.toString('hex') }), { mode: 0o600 })
}

let folder: string | undefined

/** A KEYS_DIR for processes that a test starts one by one. It is removed when the test file ends. */
export function testKeysDir(): string {
  if (folder === undefined) {
    folder = mkdtempSync(join(tmpdir(), 'compasso-keys-'))
    process.on('exit', () => rmSync(folder!, { recursive: true, force: true }))
    plantKey(folder)
  }
  return folder
}

/** The options of a socket for any port of a cluster whose ports for clients are open. */
export const optionsFor = ({ brokerUrls, proxyOutUrls }: Config, url: string): Partial<typeof INSIDER> =>
  [...brokerUrls, ...proxyOutUrls].includes(url) ? {} : INSIDER
