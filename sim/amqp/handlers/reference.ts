/**
 * The reference: what a user means by a handler. It goes through the program once, never replays, and knows nothing of
 * records, leases or parking. Which branch wins and when a cancellation comes is a matter of time, so it follows all
 * these choices, and keeps those that have exactly the effects which the world has seen.
 */
import { fail } from '../ledger/records.ts'
import { type Program, partsOf } from './program.ts'

/** A program is `spoilt` if it was cancelled, and has then failed in its clean-up. */
export type Outcome = 'done' | 'failed' | 'cancelled' | 'spoilt'

/** When an effect first began, and when it last landed. It `wasCompleted` if any call has done all its work. */
export type Trace = { beganAt: number; landedAt: number; wasCompleted: boolean }

/** The effects of one workflow, by their paths. */
export type World = ReadonlyMap<string, Trace>

type Part = [program: Program, path: string]

function tracesIn(world: World, [program, path]: Part): [path: string, trace: Trace][] {
  const own = world.get(path)
  return own === undefined ? partsOf(program, path).flatMap((part) => tracesIn(world, part)) : [[path, own]]
}

const hasNoEffects = (world: World, parts: Part[]): boolean => parts.every((part) => tracesIn(world, part).length === 0)

const when = (condition: boolean, ...outcomes: Outcome[]): Outcome[] => (condition ? outcomes : [])

/**
 * @param mayCancel whether a cancellation may reach the program
 * @returns all outcomes with which it may have had these effects; none if it cannot have had them
 */
export function outcomesOf(world: World, [program, path]: Part, mayCancel: boolean): Outcome[] {
  const parts = partsOf(program, path)
  const trace = world.get(path)
  const cancelled = when(mayCancel, 'cancelled')
  switch (program.kind) {
    case 'run':
    case 'step': {
      const fails = trace !== undefined && (program.fails || program.timeoutMs !== undefined)
      return [...when(fails, 'failed'), ...when(!fails && trace?.wasCompleted === true, 'done'), ...cancelled]
    }
    case 'sleep':
      return ['done', ...cancelled]
    case 'wait':
      return [...when(trace !== undefined || program.timeoutMs !== undefined, 'done'), ...cancelled]
    case 'sequence':
    case 'loop':
      return outcomesInTurn(world, parts, mayCancel)
    case 'race':
    case 'all':
      return outcomesSideBySide(world, program.kind, parts, mayCancel)
    case 'shield':
      return outcomesOf(world, parts[0]!, false).flatMap((outcome) => [
        outcome,
        ...when(mayCancel, outcome === 'done' ? 'cancelled' : 'spoilt'),
      ])
    case 'child': {
      // A child that has not begun has nothing to clean up. An operator drops one that dies in its clean-up.
      const inner = outcomesOf(world, parts[0]!, mayCancel)
      const ended = inner.filter((outcome) => outcome === 'done' || outcome === 'failed')
      return [...ended, ...when(inner.length > 0 || hasNoEffects(world, parts), ...cancelled)]
    }
    default:
      return outcomesOf(world, parts[0]!, mayCancel).flatMap((outcome) =>
        outcomesAfter(world, program, outcome, parts[1]!, mayCancel),
      )
  }
}

function outcomesInTurn(world: World, [first, ...rest]: Part[], mayCancel: boolean): Outcome[] {
  if (first === undefined) return ['done']
  return [...new Set(outcomesOf(world, first, mayCancel))].flatMap((outcome) =>
    outcome === 'done' ? outcomesInTurn(world, rest, mayCancel) : when(hasNoEffects(world, rest), outcome),
  )
}

function outcomesSideBySide(world: World, kind: 'race' | 'all', parts: Part[], mayCancel: boolean): Outcome[] {
  const asLosers = parts.map((part) => outcomesOf(world, part, true))
  const alone = parts.map((part) => outcomesOf(world, part, false))
  if (asLosers.some(({ length }) => length === 0)) return []
  const endWith = (outcome: Outcome, losers: Outcome[][], ifSpoilt: Outcome): Outcome[] => [
    ...when(
      losers.every((outcomes) => outcomes.some((one) => one !== 'spoilt')),
      outcome,
    ),
    ...when(
      losers.some((outcomes) => outcomes.includes('spoilt')),
      ifSpoilt,
    ),
  ]
  const decided = alone.flatMap((outcomes, winner) =>
    outcomes
      .filter((outcome) => kind === 'race' || outcome === 'failed')
      .flatMap((outcome) => endWith(outcome, asLosers.toSpliced(winner, 1), 'failed')),
  )
  const allDone = when(kind === 'all' && alone.every((outcomes) => outcomes.includes('done')), 'done')
  return [...new Set([...decided, ...allDone, ...when(mayCancel, ...endWith('cancelled', asLosers, 'spoilt'))])]
}

/** The outcomes of a `saga` or `finally` whose body has had this outcome. */
function outcomesAfter(
  world: World,
  { kind, recovers }: Program & { recovers: boolean },
  outcome: Outcome,
  undo: Part,
  mayCancel: boolean,
): Outcome[] {
  if (kind === 'saga' && outcome === 'done') return when(hasNoEffects(world, [undo]), 'done')
  const wasCancelled = outcome === 'cancelled' || outcome === 'spoilt'
  return outcomesOf(world, undo, mayCancel && !wasCancelled).map((undone) => {
    if (undone !== 'done') return wasCancelled ? 'spoilt' : undone
    return kind === 'saga' && outcome === 'failed' && recovers ? 'done' : outcome
  })
}

/** What is written after something else begins only when that has landed. So no effect lands after its undo. */
export function checkOrder(world: World, [program, path]: Part): void {
  const parts = partsOf(program, path)
  for (const part of parts) checkOrder(world, part)
  if (program.kind === 'race' || program.kind === 'all') return
  const traces = parts.map((part) => tracesIn(world, part))
  for (const [index, later] of traces.entries())
    for (const [first, { landedAt }] of traces.slice(0, index).flat())
      for (const [second, { beganAt }] of later)
        if (landedAt > beganAt) fail('wrong', `${first} lands at ${landedAt}, after ${second} has begun at ${beganAt}`)
}

/** Whether the program may never end, although it gets all signals. */
export function mayHang(program: Program): boolean {
  if ('hangs' in program) return program.hangs && program.timeoutMs === undefined
  const parts = partsOf(program, '').map(([part]) => part)
  return program.kind === 'race' ? parts.every(mayHang) : parts.some(mayHang)
}
