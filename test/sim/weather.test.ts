/** Further seeds in each weather, after the one of profiles.test.ts. */
import { test } from 'node:test'
import { PROFILE_NAMES } from '../../sim/weather/weather.ts'
import { leftToSoak } from '../support/soak.ts'
import { check } from './check.ts'

for (const profile of PROFILE_NAMES) {
  test(`a seed with batches in the weather "${profile}"`, () => check(2, `${profile}, moody, batches`))

  test(`seeds in the weather "${profile}"`, { skip: leftToSoak }, async () => {
    await check(1, `${profile}, batches`)
    for (let seed = 2; seed <= 10; seed++) await check(seed, profile)
    for (let seed = 1; seed <= 3; seed++) await check(seed, `${profile}, moody`)
  })
}
