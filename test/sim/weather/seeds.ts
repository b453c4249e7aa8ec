/** Further seeds in each weather, after the one of profiles.test.ts. Several files share them, so that they fit into shards. */
import { readdirSync } from 'node:fs'
import { basename } from 'node:path'
import { test } from 'node:test'
import { PROFILE_NAMES } from '../../../sim/weather/weather.ts'
import { check } from '../check.ts'

const FILES = readdirSync(import.meta.dirname)
  .filter((name) => name.endsWith('.test.js'))
  .sort()

/** Defines the tests of those weathers that fall to a test file of this folder. */
export function testWeathersOf(path: string): void {
  for (const profile of PROFILE_NAMES.filter((_, index) => FILES[index % FILES.length] === basename(path)))
    test(`seeds in the weather "${profile}"`, async () => {
      await check(1, `${profile}, batches`)
      await check(2, `${profile}, moody, batches`)
      for (let seed = 2; seed <= 10; seed++) await check(seed, profile)
      for (let seed = 1; seed <= 3; seed++) await check(seed, `${profile}, moody`)
    })
}
