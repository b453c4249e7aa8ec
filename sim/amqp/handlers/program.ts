/** Random handlers, as trees that both the real library (real.ts) and the reference (reference.ts) interpret. */
import type { Random } from '../../random.ts'

/** One that `hangs` ends only by its signal. Any other takes `ms`, and ends early only if it `heeds` its signal. */
export type Effect = {
  kind: 'run' | 'step'
  ms: number
  fails: boolean
  hangs: boolean
  heeds: boolean
  timeoutMs?: number
  /** A step may also hang because it is not due. */
  delayMs?: number
}

/**
 * A `wait` acts on its signal in a run, and does nothing after a time-out. A `saga` runs `undo` in a `catch`, and throws
 * the error again unless it `recovers` from a failure. A `finally` always runs `undo`.
 */
export type Program =
  | Effect
  | { kind: 'sleep'; ms: number }
  | { kind: 'wait'; name: string; timeoutMs?: number }
  | { kind: 'sequence' | 'race' | 'all'; parts: Program[] }
  | { kind: 'loop'; times: number; body: Program }
  | { kind: 'child' | 'shield'; body: Program }
  | { kind: 'saga' | 'finally'; body: Program; undo: Program; recovers: boolean }

/** A run that fails is called this often. */
export const RUN_ATTEMPTS = 2

/** The parts of a program, each with its path, in the order in which they are written. */
export function partsOf(program: Program, path: string): [Program, string][] {
  if ('parts' in program) return program.parts.map((part, index) => [part, `${path}.${index}`])
  if (program.kind === 'loop')
    return Array.from({ length: program.times }, (_, turn) => [program.body, `${path}#${turn}`])
  if (!('body' in program)) return []
  const body: [Program, string] = [program.body, `${path}b`]
  return 'undo' in program ? [body, [program.undo, `${path}u`]] : [body]
}

const hasUndo = (program: Program): boolean => 'undo' in program || partsOf(program, '').some(([part]) => hasUndo(part))

/** `mustEnd` is set where nothing can cancel the program. A child has no children, because it has no third queue. */
type Place = { depth: number; mustEnd: boolean; isInChild: boolean }

export function drawProgram(random: Random): Program {
  let waits = 0
  const drawEffect = ({ mustEnd }: Place): Effect => {
    const kind = random.pick(['run', 'run', 'step'] as const)
    const hangs = !mustEnd && random.chance(0.15)
    const limit = hangs && kind === 'run' && random.chance(0.4) && { timeoutMs: 700 }
    const delay = hangs && kind === 'step' && random.chance(0.4) && { delayMs: 86_400_000 }
    const fails = !hangs && random.chance(0.12)
    const ms = random.pick([1, 40, 800, 2500])
    return { kind, ms, fails, hangs, heeds: hangs || random.chance(0.5), ...limit, ...delay }
  }
  const drawLeaf = (place: Place): Program => {
    if (random.chance(0.55)) return drawEffect(place)
    if (random.chance(0.4)) return { kind: 'sleep', ms: random.pick([20, 400, 1500]) }
    const isTimed = place.isInChild || random.chance(0.6)
    return { kind: 'wait', name: `signal ${waits++}`, ...(isTimed && { timeoutMs: random.pick([100, 900]) }) }
  }
  const draw = (outer: Place): Program => {
    if (outer.depth === 0 || random.chance(0.1)) return drawLeaf(outer)
    const place = { ...outer, depth: outer.depth - 1 }
    const kind = random.pick(['sequence', 'race', 'race', 'all', 'loop', 'saga', 'saga', 'finally', 'child'] as const)
    if (kind === 'loop') return { kind, times: 2, body: draw(place) }
    if (kind === 'child') return place.isInChild ? draw(place) : { kind, body: draw({ ...outer, isInChild: true }) }
    if (kind !== 'saga' && kind !== 'finally')
      return { kind, parts: Array.from({ length: random.pick([2, 2, 3]) }, () => draw(place)) }
    const undo = draw({ ...place, depth: Math.min(place.depth, random.pick([0, 1])), mustEnd: true })
    const isShielded = random.chance(0.4)
    const body = draw(place)
    // To recover from a failed clean-up would swallow its cancellation.
    const recovers = !hasUndo(body) && random.chance(0.6)
    return { kind, body, undo: isShielded ? { kind: 'shield', body: undo } : undo, recovers }
  }
  return draw({ depth: random.pick([2, 3, 3]), mustEnd: false, isInChild: false })
}

/** The paths at which the workflow itself, and no child, waits for a signal. */
export function waitsFor(name: string, program: Program, path: string): string[] {
  if (program.kind === 'wait') return program.name === name ? [path] : []
  return program.kind === 'child' ? [] : partsOf(program, path).flatMap((part) => waitsFor(name, ...part))
}

export const signalsOf = (program: Program): string[] =>
  program.kind === 'wait' ? [program.name] : partsOf(program, '').flatMap(([part]) => signalsOf(part))
