/** Y1 to Y5 of platform/keys/list.ts, with real folders and exchanges that go through MessagePack. */

import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { nextChange, nextVersion } from '../../../src/cli/commands/keys/shared-list.ts'
import { type ClientKey, type Entry, readEntry, storeEntry } from '../../../src/platform/keys/client-keys.ts'
import { answerExchanges, exchangeWith } from '../../../src/platform/keys/exchange.ts'
import { KeyList } from '../../../src/platform/keys/list.ts'
import { asRetired, isRetired } from '../../../src/platform/keys/retired.ts'
import type { Data } from '../../../src/protocol/envelope.ts'
import { ownerOf } from '../../../src/protocol/forwarding.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { decode, encode } from '../../../src/protocol/msgpack/codec.ts'
import { KEY_LIMITS, NO_RIGHTS, type Rights } from '../../../src/protocol/rights.ts'
import { plantKey } from '../../support/cluster/keys.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const FIXTURE = join(import.meta.dirname, '../../../../test/vectors/keys-shared-1')
const keyOf = (number: number, more = {}): ClientKey => ({
  name: `key-${number}`,
  publicKey: Buffer.from(number.toString(16).padStart(64, '0'), 'hex'),
  worker: null,
  ...more,
})
const mayRead = (pattern: string) => ({ rights: { ...NO_RIGHTS, read: [pattern] } })
const removalOf = ({ name, publicKey }: ClientKey): Entry => ({ name, publicKey, removed: true })
const pathOf = (folder: string, kind: string, { publicKey }: Entry) =>
  join(folder, kind, `${publicKey.toString('hex')}.json`)

function overWire(data: Data): Data {
  const bytes = encode(data)
  assert.ok(bytes.length < LIMITS.frameBytes / 2)
  return decode(bytes) as Data
}

class Host {
  readonly folder: string
  list!: KeyList
  answer!: (request: Data) => Data
  #exchanges = new Map<Host, () => Promise<void>>()
  /** Whether the next reply to this host is lost. */
  losesReply = false
  heard = 0
  isBroker = true

  constructor(t: TestContext, ...entries: Entry[]) {
    this.folder = temporaryFolder(t)
    plantKey(this.folder)
    for (const entry of entries) storeEntry(this.folder, entry)
    this.restart()
  }

  restart(): void {
    this.list = new KeyList(this.folder)
    this.answer = answerExchanges(this.list)
    this.#exchanges.clear()
  }

  command(entry: Entry): void {
    storeEntry(this.folder, entry)
    this.list.review()
  }

  /** Like `keys set` for the only key, without a broker. */
  set(rights: Rights | undefined, aheadMs = 0): void {
    const { rights: _, ...key } = this.list.keys[0]!
    const version = Math.max(key.version ?? 0, Date.now() + aheadMs)
    this.command({
      ...nextChange({ ...key, version }, { keysDir: this.folder, advertiseHost: '' }),
      ...(rights && { rights }),
    })
  }

  async ask(other: Host): Promise<void> {
    const ask = async (request: Data) => {
      const reply = overWire(other.answer(overWire(request)))
      this.heard += (reply.entries as unknown[]).length
      if (!this.losesReply) return reply
      this.losesReply = false
      throw new Error('lost')
    }
    if (!this.#exchanges.has(other)) this.#exchanges.set(other, exchangeWith(this.list, ask, this.isBroker))
    await this.#exchanges.get(other)!().catch((error) => assert.equal(error.message, 'lost'))
  }

  settle(): void {
    this.list.review()
    this.list.store()
  }
}

test('the files of a shared list are read, and written alike', (t) => {
  const folder = temporaryFolder(t)
  const [hook, shop, ana] = [1, 2, 3].map((byte) => readEntry(FIXTURE, Buffer.alloc(32, byte))!)
  assert.deepEqual(new KeyList(FIXTURE).keys, [hook, shop])
  assert.deepEqual(ana, { name: 'ana', publicKey: Buffer.alloc(32, 3), removed: true })
  for (const [kind, entry] of Object.entries({ clients: hook!, limited: shop!, removed: ana! })) {
    storeEntry(folder, entry)
    const written = readFileSync(pathOf(folder, kind, entry), 'utf8').replace(/,"crc":\d+/, '')
    assert.equal(written, readFileSync(pathOf(FIXTURE, kind, entry), 'utf8'))
  }
})

test('three hosts end with the latest entry of each key, whatever is lost or restarted', async (t) => {
  for (let seed = 1; seed <= 12; seed++) {
    let state = seed
    const below = (limit: number): number => {
      state = (state * 48271) % 2147483647
      return state % limit
    }
    const hosts = [0, 1, 2].map((number) => new Host(t, keyOf(number)))
    const latest = new Map<number, ClientKey | null>([0, 1, 2].map((number) => [number, keyOf(number)]))
    const watch = ({ list }: Host) => {
      const seen = new Map<string, number>()
      list.onChange(({ name, version = 0 }, change) => {
        assert.ok(version >= (seen.get(name) ?? 0), `seed ${seed}: ${name} went back`)
        seen.set(name, change === 'removed' ? Number.POSITIVE_INFINITY : version)
      })
    }
    hosts.forEach(watch)
    for (let version = 1; version <= 80; version++) {
      const [host, number, step] = [hosts[below(3)]!, below(6), below(12)]
      if (step < 3 && latest.get(number) !== null) {
        latest.set(number, keyOf(number, { version, ...(step > 0 && mayRead(`v${version}`)) }))
        host.command(latest.get(number)!)
      } else if (step === 3 && number > 2) {
        latest.set(number, null)
        host.command(removalOf(keyOf(number)))
      } else if (step === 4) {
        host.restart()
        watch(host)
      } else if (step === 5) host.losesReply = true
      else if (step === 6) host.settle()
      else await host.ask(hosts[below(3)]!)
    }
    // The first and the last host never meet again.
    for (const host of hosts) host.losesReply = false
    for (const index of [0, 2, 0]) await hosts[index]!.ask(hosts[1]!)
    const expected = [...latest].sort(([a], [b]) => a - b).flatMap(([, key]) => key ?? [])
    for (const host of hosts) {
      host.settle()
      assert.deepEqual([host.list.keys, new KeyList(host.folder).keys], [expected, expected], `seed ${seed}`)
    }
  }
})

test('within one version, all hosts choose the limited key', async (t) => {
  const limited = keyOf(1, mayRead('a'))
  const [one, other] = [new Host(t, keyOf(1)), new Host(t, limited)]
  await one.ask(other)
  one.settle()
  assert.deepEqual([one.list.keys, other.list.keys, new KeyList(one.folder).keys], [[limited], [limited], [limited]])
})

test('an old copy of the folder brings back neither a removed key nor old rights', (t) => {
  const host = new Host(t, keyOf(1), keyOf(2))
  const backup = temporaryFolder(t)
  cpSync(host.folder, backup, { recursive: true })
  const limited = keyOf(2, { version: 1, ...mayRead('a') })
  host.command(removalOf(keyOf(1)))
  host.command(limited)
  for (const isDeletedFirst of [false, true]) {
    if (isDeletedFirst) rmSync(host.folder, { recursive: true })
    cpSync(backup, host.folder, { recursive: true })
    host.settle()
    assert.deepEqual([host.list.keys, new KeyList(host.folder).keys], [[limited], [limited]])
    assert.ok(!existsSync(pathOf(host.folder, 'clients', keyOf(1))))
  }
})

test('a deleted file ends its key on that host alone, and is not passed on or taken again', async (t) => {
  const [one, other, fresh] = [new Host(t, keyOf(1)), new Host(t, keyOf(1)), new Host(t)]
  rmSync(pathOf(one.folder, 'clients', keyOf(1)))
  await fresh.ask(one)
  await one.ask(other)
  one.settle()
  assert.deepEqual([one.list.keys, other.list.keys, fresh.list.keys], [[], [keyOf(1)], []])
  assert.equal(readEntry(one.folder, keyOf(1).publicKey), null)
  one.command(keyOf(1))
  await fresh.ask(one)
  assert.deepEqual(fresh.list.keys, [keyOf(1)])
})

test('a removal is in force although it cannot be stored, and is stored later', async (t) => {
  const [one, other] = [new Host(t, keyOf(1)), new Host(t, removalOf(keyOf(1)))]
  await one.ask(other)
  writeFileSync(join(one.folder, 'removed'), '')
  assert.throws(() => one.settle(), { code: 'EEXIST' })
  assert.equal(one.list.find(keyOf(1).publicKey), null)
  rmSync(join(one.folder, 'removed'))
  one.settle()
  assert.ok(existsSync(pathOf(one.folder, 'removed', keyOf(1))))
})

test('a folder that was deleted as a whole stays away', (t) => {
  const host = new Host(t, removalOf(keyOf(1)))
  rmSync(host.folder, { recursive: true })
  host.settle()
  assert.ok(!existsSync(host.folder))
})

test('the longest list travels in pages, and then costs nothing', async (t) => {
  const [one, other, third] = [new Host(t), new Host(t), new Host(t)]
  const read = Array.from({ length: KEY_LIMITS.patterns }, (_, i) => String(i).padEnd(LIMITS.nameLength, 'x'))
  for (let i = 0; i < KEY_LIMITS.keys; i++) one.list.merge(keyOf(i, { rights: { ...NO_RIGHTS, read } }))
  await one.ask(other)
  await third.ask(other)
  assert.equal(third.list.keys.length, KEY_LIMITS.keys)
  third.heard = 0
  await third.ask(other)
  assert.equal(third.heard, 0)
})

test('an entry that cannot be read holds up no other', (t) => {
  const host = new Host(t, keyOf(1))
  const key = keyOf(1).publicKey.toString('hex')
  const wrong = [null, { key: '../x', name: 'a', worker: null }, { key, name: 'a', worker: null, rights: { all: 1 } }]
  host.answer({ entries: [...wrong, { key, name: 'key-1', removed: true }] })
  assert.deepEqual(host.list.keys, [])
})

test('only a broker passes on the keys of an earlier release', async (t) => {
  const [copy, broker] = [new Host(t, keyOf(1), keyOf(2, { version: 1 }), removalOf(keyOf(3))), new Host(t, keyOf(3))]
  copy.isBroker = false
  await copy.ask(broker)
  assert.deepEqual(broker.list.keys, [keyOf(2, { version: 1 })])
})

test('a broker that restarts before it has stored a removal gets it again', async (t) => {
  const [one, broker] = [new Host(t, removalOf(keyOf(1))), new Host(t, keyOf(1))]
  await one.ask(broker)
  broker.restart()
  assert.deepEqual(broker.list.keys, [keyOf(1)])
  await one.ask(broker)
  assert.deepEqual(broker.list.keys, [])
})

test('what a process stores late replaces no later version of its host', (t) => {
  const [full, limited] = [keyOf(1, { version: 2 }), keyOf(1, { version: 3, ...mayRead('a') })]
  const host = new Host(t)
  host.list.merge(keyOf(1, { version: 1, ...mayRead('*') }))
  storeEntry(host.folder, limited)
  host.list.store()
  assert.deepEqual(readEntry(host.folder, full.publicKey), limited)
  storeEntry(host.folder, full)
  assert.deepEqual(readEntry(host.folder, full.publicKey), limited)
})

test('removals are stored first, and an entry that cannot be stored holds up no other', (t) => {
  const host = new Host(t, keyOf(2), keyOf(3))
  const limited = keyOf(3, { version: 1, ...mayRead('a') })
  mkdirSync(pathOf(host.folder, 'clients', keyOf(1)))
  for (const entry of [limited, removalOf(keyOf(2)), removalOf(keyOf(1))]) host.list.merge(entry)
  host.list.store(0)
  assert.deepEqual(new KeyList(host.folder).keys, [keyOf(3)])
  host.list.review()
  assert.throws(() => host.list.store())
  assert.deepEqual(new KeyList(host.folder).keys, [limited])
})

test('a change wins over one from a host whose clock is ahead', () => {
  const ahead = Date.now() + 86_400_000
  assert.equal(nextVersion(keyOf(1, { version: ahead })), ahead + 1)
})

const HOUR = 3_600_000
const reading = (...read: string[]): Rights => ({ ...NO_RIGHTS, read })

/** @returns the rights that all hosts then have, in memory and in their files */
async function agreedRights(hosts: readonly Host[]): Promise<Rights | undefined> {
  for (const host of [...hosts, ...hosts]) for (const other of hosts) await host.ask(other)
  const { keys } = hosts[0]!.list
  for (const host of hosts) {
    host.settle()
    assert.deepEqual([host.list.keys, new KeyList(host.folder).keys], [keys, keys])
  }
  return keys[0]!.rights
}

test('changes that did not know of each other leave their common rights, and the next change replaces those', async (t) => {
  const cases = [
    [undefined, reading('a'), reading('a')],
    [reading('a'), undefined, reading('a')],
    [reading('a*', 'c'), reading('ab', 'd'), reading('ab')],
    [reading('a'), reading('b'), reading()],
  ]
  for (const [ahead, other, common] of cases) {
    const hosts = [0, 1, 2].map(() => new Host(t, keyOf(1, mayRead('*'))))
    for (const rights of [reading('first'), ahead]) hosts[0]!.set(rights, HOUR)
    hosts[1]!.set(other)
    assert.deepEqual(await agreedRights(hosts), common)
    hosts[2]!.set(undefined)
    assert.equal(await agreedRights(hosts), undefined)
  }
})

test('a right returns only through a change that knew of its withdrawal, whatever the clocks say', async (t) => {
  for (let seed = 1; seed <= 20; seed++) {
    let state = seed
    const below = (limit: number): number => {
      state = (state * 48271) % 2147483647
      return state % limit
    }
    const hosts = [0, 1, 2].map(() => new Host(t, keyOf(1)))
    const known = hosts.map(() => new Set<Rights>())
    const unreplaced = new Set<Rights>()
    for (let step = 0; step < 15; step++) {
      const [one, other] = [below(3), below(3)]
      if (one === other) {
        const rights = reading(...[...'abcdefgh'].filter(() => below(4) > 0))
        hosts[one]!.set(rights, below(3) * HOUR)
        for (const earlier of known[one]!) unreplaced.delete(earlier)
        for (const set of [unreplaced, known[one]!]) set.add(rights)
      } else {
        await hosts[one]!.ask(hosts[other]!)
        for (const at of [one, other]) known[at] = new Set([...known[one]!, ...known[other]!])
      }
    }
    const agreed = await agreedRights(hosts)
    for (const { read } of unreplaced)
      assert.deepEqual(
        agreed!.read.filter((name) => !read.includes(name)),
        [],
        `seed ${seed}`,
      )
    if (unreplaced.size === 1) assert.deepEqual([agreed], [...unreplaced], `seed ${seed}`)
  }
})

test('a stored change is merged for releases that go by versions alone', (t) => {
  const fixture = join(FIXTURE, '../keys-seen-1')
  const stored = new KeyList(fixture).keys[0]!
  const { seen: _, ...copy } = stored
  const { rights, ...full } = copy
  const { list, folder } = new Host(t, stored)
  const written = readFileSync(pathOf(folder, 'limited', stored), 'utf8').replace(/,"crc":\d+/, '')
  assert.equal(written, readFileSync(pathOf(fixture, 'limited', stored), 'utf8'))
  list.merge(copy)
  assert.deepEqual(list.keys, [stored], 'such a release passes it on without its vector')
  list.merge({ ...full, version: 9000, seen: { cc: 9000 } })
  assert.deepEqual([list.keys[0]!.rights, list.keys[0]!.version], [rights, 9001])
  list.merge({ ...full, version: 9002 })
  assert.equal(list.keys[0]!.rights, undefined, 'its commands still work')
})

test('a limit that cannot be stored leaves no file with more rights, and is stored later', (t) => {
  const host = new Host(t, keyOf(1))
  const limited = keyOf(1, { version: 1, ...mayRead('a') })
  // This folder reads as empty, but takes no file.
  symlinkSync(join(host.folder, 'nowhere'), join(host.folder, 'limited'))
  host.list.merge(limited)
  assert.throws(() => host.settle())
  assert.deepEqual([host.list.keys, new KeyList(host.folder).keys], [[limited], []])
  rmSync(join(host.folder, 'limited'))
  host.settle()
  assert.deepEqual(new KeyList(host.folder).keys, [limited])
})

test('more rights that cannot be stored leave the old file', (t) => {
  const limited = keyOf(1, mayRead('a'))
  const host = new Host(t, limited)
  symlinkSync(join(host.folder, 'nowhere'), join(host.folder, 'clients'))
  host.list.merge(keyOf(1, { version: 1 }))
  assert.throws(() => host.settle())
  assert.deepEqual(new KeyList(host.folder).keys, [limited])
})

test('a stored retired key keeps its owner and its rights', () => {
  const { keys } = new KeyList(join(FIXTURE, '../keys-retired-1'))
  assert.deepEqual(
    keys.map((key) => [key.name, isRetired(key), ownerOf(key.publicKey), key.rights?.send]),
    [['shop', true, 'b18369ca82663df4', ['orders']]],
  )
})

test('a removal holds for a key and for its retired form, whichever a host hears of first', () => {
  const key = { name: 'ana', publicKey: Buffer.alloc(32, 1), worker: null }
  const removal = { name: 'ana', publicKey: key.publicKey, removed: true as const }
  for (const entries of [
    [key, asRetired(removal)],
    [asRetired(key), removal],
  ])
    for (const order of [entries, entries.toReversed()]) {
      const list = new KeyList(null)
      for (const entry of order) list.merge(entry)
      assert.deepEqual(list.keys, [])
      assert.ok(entries.every(({ publicKey }) => list.isRemoved(publicKey)))
    }
})

test('R6: a host that was not retired brings no key back', () => {
  const key = { name: 'ana', publicKey: Buffer.alloc(32, 1), worker: null }
  const entries = [key, asRetired(key)]
  for (const order of [entries, entries.toReversed()]) {
    const list = new KeyList(null)
    for (const entry of order) list.merge(entry)
    assert.deepEqual([list.find(key.publicKey), list.keys], [null, [asRetired(key)]])
  }
})
