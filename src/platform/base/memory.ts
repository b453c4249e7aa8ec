/** Fits budgets of memory to the container's limit. Servers may differ in it, so no event may depend on this. */
import { readStatements, type Statement } from '../text/env-syntax.ts'

const MIB = 1 << 20
/** All budgets are chosen for a container of this size. */
export const USUAL_BYTES = 512 * MIB
/** What a busy node needs for its code, its garbage and the gaps that freed buffers leave. */
const BASE_BYTES = 224 * MIB
const LEAST_PART = 1 / 16

/** A smaller figure is more likely to lack its unit than to be meant. */
const LEAST_STATED_BYTES = 64 * MIB

/** Reads a value of MEMORY_LIMIT. As in Docker, the units are powers of 1024. @returns null if it is invalid */
export function readMemoryLimit(text: string): number | null {
  const [, count, unit = ''] = /^\s*(\d{1,15}(?:\.\d+)?) ?(?:([kmgt])i?)?b?\s*$/.exec(text.toLowerCase()) ?? []
  const bytes = Math.floor(Number(count) * 1024 ** ['', 'k', 'm', 'g', 't'].indexOf(unit))
  return bytes >= LEAST_STATED_BYTES ? bytes : null
}

/** Budgets are constants, which exist before the configuration. That reports an invalid value or `.env` afterwards. */
function readStatedBytes(): number | null {
  try {
    const isLimit = ({ name }: Statement): boolean => name === 'MEMORY_LIMIT'
    return readMemoryLimit(process.env.MEMORY_LIMIT ?? readStatements('.env').findLast(isLimit)?.value ?? '')
  } catch {
    return null
  }
}

export const STATED_BYTES: number = readStatedBytes() ?? Number.POSITIVE_INFINITY
/** Node sees only the limit of its own cgroup. Without one, it says 0, nothing or a huge number. */
export const CONTAINER_BYTES: number = Math.min(STATED_BYTES, process.constrainedMemory() || Number.POSITIVE_INFINITY)
export const IS_SMALL_CONTAINER: boolean = CONTAINER_BYTES < USUAL_BYTES

/**
 * @param usual a budget in bytes or entries; it applies from 512 MiB on, and a ninth of it at 256 MiB
 * @param least what the largest single item needs
 */
export function fitMemory(usual: number, least = 1, containerBytes: number = CONTAINER_BYTES): number {
  return Math.min(usual, Math.max(least, Math.floor(scaleMemory(usual, containerBytes))))
}

/** The same for a budget that also grows with the container. */
export const scaleMemory = (usual: number, containerBytes: number): number =>
  usual * Math.max(LEAST_PART, (containerBytes - BASE_BYTES) / (USUAL_BYTES - BASE_BYTES))
