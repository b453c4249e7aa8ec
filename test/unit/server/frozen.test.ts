/** Stored events are read by frozen rules, so a stricter check of requests changes nothing in a replay. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { FROZEN } from '../../../src/protocol/frozen.ts'
import { LIMITS } from '../../../src/protocol/limits.ts'
import { SERVED_LIMITS } from '../../../src/protocol/served.ts'
import { STORAGE_LIMITS } from '../../../src/protocol/storage.ts'
import { type Declaration, findUses, readDeclarations } from '../../support/references.ts'
import { app } from '../queues/harness.ts'

const ENTRIES = [
  'services/index',
  'core/restart/fold',
  'core/restart/recovery',
  'core/records/journal',
  'core/log-engine/record',
  'store/compaction/build',
  'store/files/item',
]
/** All that these files declare reads or rewrites stored data. */
const READERS =
  /^(core\/(records|restart)\/|core\/log-engine\/record|services\/snapshot|store\/(compaction\/|files\/item))/
/** The member `apply` of an object, with all lines that are indented further; or as part of a line. */
const APPLY = /^( +)apply\b.*(?:\n\1 .*)*|(?<=[{,] )apply(?:: \w+)?(?=,| \})/gm

/**
 * The members of a feature's entry that list its services. Only requests reach them, although `apply` uses the entry.
 */
const SERVICES_OF_ENTRY = /^ {2}(services|internalServices|server): .*(?:\n {3}.*)*/gm

const withoutServicesOfEntry = (one: Declaration): Declaration =>
  /^services\/queues\/\w+\/index$/.test(one.file) ? { ...one, code: one.code.replace(SERVICES_OF_ENTRY, '') } : one

const isOfRequests = ({ file, name }: Declaration): boolean =>
  file === 'services/schema' || /^((SERVED_|STORAGE_)?LIMITS|check(Name|Id|Text|Request)|isServedName)\d*$/.test(name)

test('no apply, and no reader of lines or state, uses a limit or a check of requests', async () => {
  const declarations = await readDeclarations(ENTRIES)
  const all = declarations.map(withoutServicesOfEntry)
  const services = declarations.filter(({ file }) => file.startsWith('services/'))
  const applies = services.flatMap((one) => (one.code.match(APPLY) ?? []).map((code) => ({ ...one, code })))
  assert.ok(applies.length > app.folds.size, 'the search finds the apply of each log, and that of the watch')
  assert.notDeepEqual(
    findUses(all, applies, ({ name }) => name === 'queueEvent'),
    [],
    'the search follows calls',
  )
  const readers = all.filter(({ file }) => READERS.test(file))
  assert.deepEqual(findUses(all, [...applies, ...readers], isOfRequests), [])
})

test('the frozen bounds are those that earlier releases have stored by', () => {
  const digest = createHash('sha256').update(JSON.stringify(FROZEN)).digest('hex').slice(0, 16)
  assert.equal(digest, '67e2c68f1e720dad', 'a bound may be added, but a change needs a new level of rules')
})

test('no limit of requests is more lenient than the bound of their events', () => {
  const compare = (bounds: object, limits: object): void => {
    for (const [key, bound] of Object.entries(bounds)) {
      const limit = Object(limits)[key]
      if (typeof bound === 'object') compare(bound, limit)
      else assert.ok(key.startsWith('least') ? limit >= bound : limit <= bound, key)
    }
  }
  compare(FROZEN, { ...LIMITS, served: SERVED_LIMITS, storage: STORAGE_LIMITS })
})
