/** When a mutant counts as caught, and in which order its seeds are tried. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { Violation } from '../../sim/checks/violation.ts'
import { runSeed } from '../../sim/cluster/cluster.ts'
import type { Whole } from '../../sim/cluster/create.ts'
import { makeCopy } from '../../sim/copy.ts'
import { hunt } from '../../sim/mutants/hunt.ts'
import type { Mutant } from '../../sim/mutants/mutant.ts'
import { MUTANTS } from '../../sim/mutants/mutants.ts'
import { describe, seedsOf } from '../../sim/mutants/report.ts'

const folder = mkdtempSync(join(tmpdir(), 'compasso-hunt-'))
before(() => makeCopy(folder))
after(() => rmSync(folder, { recursive: true }))

/** Every seed catches this mutant within its first events. */
const EARLY = MUTANTS.find(({ name }) => name === 'answered before a quorum holds it')!
const DIES = 'process.kill(process.pid, "SIGKILL")'

/** A mutant that runs the statements where `EARLY` changes the core, and then has the error of `EARLY`. */
const running = (statements: string): Mutant => ({
  ...EARLY,
  seeds: 2,
  replace: `((() => { ${statements} })(), ${EARLY.replace})`,
})

/** What the search comes to, and whether the mutant counts as caught. */
async function outcomeOf(mutant: Mutant, remembered?: number): Promise<Record<string, unknown>> {
  const result = await hunt(folder, mutant, remembered)
  const counts = mutant.name in seedsOf(new Map([[mutant.name, result]]))
  assert.equal(describe(mutant, result).includes('ONLY CRASHED'), result.found?.verdict === 'crashed')
  return { verdict: result.found?.verdict, seed: result.found?.seed, tried: result.tried, counts }
}

for (const [what, statements, tried] of [
  ['throws a TypeError', 'null.field', 2],
  ['throws an error of its own', 'throw new Error("an invariant is broken")', 2],
  ['ends its process', DIES, 2],
  ['cannot be loaded', ')', 1],
] as const)
  test(`a mutant that ${what} has only crashed`, async () => {
    assert.deepEqual(await outcomeOf(running(statements)), { verdict: 'crashed', seed: 1, tried, counts: false })
  })

test('the search goes on after an error is thrown, until a check catches the mutant', async () => {
  const mutant = running('if (!globalThis.hasThrown) { globalThis.hasThrown = true; null.field }')
  assert.deepEqual(await outcomeOf(mutant), { verdict: 'caught', seed: 2, tried: 2, counts: true })
})

test('the search goes on after its process has died', async () => {
  const mutant = running(`if (process.argv.includes("1")) ${DIES}`)
  assert.deepEqual(await outcomeOf(mutant), { verdict: 'caught', seed: 2, tried: 2, counts: true })
})

test('the remembered seed is tried first, and the copy is restored afterwards', async () => {
  const path = join(folder, 'dist/src', EARLY.file)
  const source = readFileSync(path, 'utf8')
  assert.deepEqual(await outcomeOf(EARLY, 500), { verdict: 'caught', seed: 500, tried: 1, counts: true })
  assert.equal(readFileSync(path, 'utf8'), source)
})

test('a remembered seed that passes is followed by the search', async () => {
  const harmless: Mutant = { ...EARLY, replace: `(${EARLY.find})`, profile: 'calm', seeds: 1 }
  assert.deepEqual(await outcomeOf(harmless, 9), { verdict: undefined, seed: undefined, tried: 2, counts: false })
})

test('a run ends at its first failure, which alone decides whether it crashed', () => {
  const run = (act: (cluster: Whole) => void): Record<string, unknown> => {
    const watch = (cluster: Whole): void => {
      cluster.world.schedule.after(100, () => act(cluster))
      cluster.world.schedule.after(100, () => cluster.check.fail('later'))
    }
    const { failures, crashed, virtualMs } = runSeed(1, { profile: 'calm', watch })
    assert.ok(!failures.includes('later'))
    return { crashed, virtualMs }
  }
  const raise = (error: Error): never => {
    throw error
  }
  const [found, crashed] = [false, true].map((crashed) => ({ crashed, virtualMs: 100 }))
  const fail = ({ check }: Whole): void => check.fail('first')
  const failAndThrow = (cluster: Whole): void => {
    fail(cluster)
    raise(new TypeError('second'))
  }
  assert.deepEqual([fail, failAndThrow, () => raise(new Violation('first'))].map(run), [found, found, found])
  assert.deepEqual([() => raise(new RangeError('first'))].map(run), [crashed])
})
