/** A few hundred seeds, some in each weather. */
import { test } from 'node:test'
import { PROFILE_NAMES } from '../../sim/weather/weather.ts'
import { check } from './check.ts'

for (const profile of PROFILE_NAMES)
  test(`seeds in the weather "${profile}"`, () => {
    for (let seed = 1; seed <= 10; seed++) check(seed, profile)
    check(1, `${profile}, batches`)
    check(2, `${profile}, moody, batches`)
    for (let seed = 1; seed <= 3; seed++) check(seed, `${profile}, moody`)
  })
