/** The plan, `DATA_DIR/new-log.json`. It has all that is needed to finish the work, however far that has come. */
import { readFile } from 'node:fs/promises'
import { z } from 'zod'
import { StartError } from '../../platform/base/start-error.ts'
import { replaceFile } from '../../platform/disk/atomic.ts'
import { readChecked, showChecked } from '../../platform/disk/checked-json.ts'
import { ifMissing } from '../../platform/disk/missing.ts'
import { isLogName } from '../../protocol/names.ts'
import { isCluster, isRank, type Rank } from '../../protocol/replica.ts'
import { planPath, SNAPSHOT_ID } from '../../store/directory/format.ts'
import { hasAllSums } from '../../store/files/sums.ts'

/** Format 2 has `base`, and is written only with one. */
export const PLAN_FORMAT = 2
const PLAIN_FORMAT = 1

const count = z.int().min(0)
const rank = z.custom<Rank>(isRank)
const log = z.string().refine(isLogName)
const PLAN = z.object({
  /** Where the new log begins. No origin so far has a number above `joins`. */
  start: z.object({
    cluster: z.string().refine(isCluster),
    position: count,
    digest: z.string().regex(/^[0-9a-f]{16}$/),
    clock: count,
    joins: count,
  }),
  /** The rank whose directory has all bytes of each public file before `lines`. */
  donor: rank,
  /** The donor's snapshot, which all directories get. */
  base: SNAPSHOT_ID.optional(),
  /** The live files as they will be, and their last lines in base64. */
  files: z.record(log, z.object({ bytes: count, sums: z.string(), lines: z.string() }).refine(hasAllSums)),
  /**
   * The directories, and how many bytes of each file they had. One with an older snapshot has `moved`: the logs whose
   * live files begin elsewhere than the donor's.
   */
  servers: z.array(z.object({ rank, has: z.record(log, count), moved: z.array(log).optional() })),
  ref: z.object({ ranks: z.array(rank).min(1), names: z.record(z.string(), rank), withDisks: z.array(rank) }),
})

export type Plan = z.output<typeof PLAN>

export const savePlan = (dataDir: string, plan: Plan): Promise<void> =>
  replaceFile(planPath(dataDir), showChecked({ format: plan.base ? PLAN_FORMAT : PLAIN_FORMAT, ...plan }))

/**
 * @returns null unless an earlier run was interrupted
 * @throws {StartError} if the plan cannot be used
 */
export async function loadPlan(dataDir: string): Promise<Plan | null> {
  const path = planPath(dataDir)
  const text = await readFile(path, 'utf8').catch(ifMissing(null))
  if (text === null) return null
  try {
    const value = readChecked(text) as { format?: unknown }
    if (value.format !== PLAN_FORMAT && value.format !== PLAIN_FORMAT)
      throw new Error(`it has format ${value.format}, and this version knows formats up to ${PLAN_FORMAT}`)
    const result = PLAN.safeParse(value)
    if (!result.success) throw new Error(`${result.error.issues[0]!.path.join('.')} is invalid`)
    return result.data
  } catch (error) {
    const advice = 'Finish with the version that has begun the work, or restore the data from a backup'
    throw new StartError(`${path} cannot be used: ${(error as Error).message}. ${advice}`)
  }
}
