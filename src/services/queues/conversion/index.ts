/** The entry of the feature *conversion* (../feature.ts): a plain queue becomes a queue of workflows (README.md). */
import type { Feature } from '../feature.ts'
import { strict } from '../strict.ts'
import { applyConvert, convert } from './convert.ts'

/** @internal */
export const CONVERSION = {
  services: [strict(convert)],
  queueEvents: { convert: applyConvert },
  server: { replies: [convert], tasks: [] },
} as const satisfies Feature
