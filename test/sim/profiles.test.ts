/** One seed in each weather. `npm run test:changed` runs these after a change to anything that the simulator imports. */
import { test } from 'node:test'
import { PROFILE_NAMES } from '../../sim/weather/weather.ts'
import { check } from './check.ts'

for (const profile of PROFILE_NAMES) test(`a seed in the weather "${profile}"`, () => check(1, profile))
