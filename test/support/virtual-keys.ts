/** Tests of the listener with keys, in virtual time. */
import '../../sim/virtual/seam.ts'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, mock } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ClusterOptions, KEY } from '../../sim/amqp/cluster/cluster.ts'
import { Owners } from '../../src/amqp/listener/access/owners.ts'
import { removeGrants, storeEntry } from '../../src/platform/keys/client-keys.ts'
import { asRetired, retireKeys } from '../../src/platform/keys/retired.ts'
import { credentialsOfToken } from '../../src/platform/keys/tokens.ts'
import { NO_RIGHTS, type Rights } from '../../src/protocol/rights.ts'
import { type Scene, virtualTest } from './virtual.ts'

/** The listener reads its folder every second, and tries held letters again soon afterwards. */
export const NOTICE_MS = 1500

const folder = mkdtempSync(join(tmpdir(), 'compasso-owners-'))
after(() => rmSync(folder, { recursive: true }))

function createKeys(keysDir: string) {
  let version = 0
  /** `app.2` is another key with the name `app`. */
  const nameOf = (key: string) => key.split('.')[0]!
  const entryOf = (key: string) => ({
    name: nameOf(key),
    publicKey: credentialsOfToken(KEY, `compasso_key_${key.replace('.', '')}`).publicKey,
  })
  return {
    loginOf: (key: string) => `${nameOf(key)}:compasso_key_${key.replace('.', '')}`,
    store: (key: string, rights?: Partial<Rights>) =>
      storeEntry(keysDir, {
        ...entryOf(key),
        worker: null,
        version: ++version,
        ...(rights && { rights: { ...NO_RIGHTS, ...rights } }),
      }),
    retiredOf: (key: string) => asRetired({ ...entryOf(key), worker: null }),
    remove: (key: string) => storeEntry(keysDir, { ...entryOf(key), removed: true }),
  }
}

export type Connected = Awaited<ReturnType<Scene['open']>>
export type Keys = {
  /** Adds or changes a key, and connects with it. Without `rights`, it has all. */
  set(key: string, rights?: Partial<Rights>): Promise<Connected>
  remove(key: string): Promise<void>
  /** Deletes the files of all limited keys on the listener's host. */
  loseFiles(): Promise<void>
  /** Restarts the listener with a list in which all keys but the scene's are retired, or missing. */
  restartWith(keys: 'retired' | 'lost'): Promise<Connected>
  /** As `keys lost` does. */
  decide(key: string, fate: 'adopt' | 'remove'): Promise<void>
}

/** The scene's own connections have a key with all rights. */
export function keysTest(
  title: string,
  body: (scene: Scene, keys: Keys) => Promise<unknown>,
  options: ClusterOptions = {},
) {
  const keysDir = mkdtempSync(join(folder, 'keys-'))
  const { store, remove, loginOf, retiredOf } = createKeys(keysDir)
  store('admin')
  virtualTest(title, { ...options, keysDir, login: loginOf('admin') }, (scene) =>
    body(scene, {
      async set(key, rights) {
        store(key, rights)
        await sleep(NOTICE_MS)
        return scene.open(0, loginOf(key))
      },
      restartWith(keys) {
        // The simulated broker gives no list, so the listener would wait for one.
        const waiting = mock.method(Owners.prototype, 'untilKnown', async () => {})
        const change = async () => {
          if (keys === 'retired') retireKeys(keysDir)
          else rmSync(keysDir, { recursive: true })
          removeGrants(keysDir, retiredOf('admin').publicKey.toString('hex'))
          store('admin')
        }
        return scene.restart(change).finally(() => waiting.mock.restore())
      },
      async decide(key, fate) {
        storeEntry(keysDir, { ...retiredOf(key), ...(fate === 'remove' && { removed: true }) })
        await sleep(NOTICE_MS)
      },
      async loseFiles() {
        rmSync(join(keysDir, 'limited'), { recursive: true })
        await sleep(NOTICE_MS)
      },
      async remove(key) {
        remove(key)
        await sleep(NOTICE_MS)
      },
    }),
  )
}
