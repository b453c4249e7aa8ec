/**
 * `npm run sim:mutants` puts each error from mutants.ts into its own copy of dist/, and runs the simulator until it
 * finds the error. `npm run sim:mutants -- TEXT` tries only the mutants whose names contain the text.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Mutant } from './mutants/mutant.ts'
import { applyMutant, MUTANTS } from './mutants/mutants.ts'

const dist = fileURLToPath(new URL('..', import.meta.url))
const root = fileURLToPath(new URL('../..', import.meta.url))
const PARTS = ['src/core', 'src/protocol', 'src/services', 'src/broker', 'src/platform', 'sim']

/** Copies everything that the simulator needs, once, so that a build in the meantime has no influence. */
function makeBase(folder: string): void {
  for (const part of PARTS) cpSync(join(dist, part), join(folder, 'dist', part), { recursive: true })
  cpSync(join(root, 'package.json'), join(folder, 'package.json'))
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
}

/** Copies the base and applies the mutant. */
function makeCopy(base: string, folder: string, mutant: Mutant): void {
  cpSync(base, folder, { recursive: true })
  const path = join(folder, 'dist', 'src', mutant.file)
  writeFileSync(path, applyMutant(readFileSync(path, 'utf8'), mutant))
}

/** @returns the seed that failed and why, or null if all seeds passed */
async function hunt(
  folder: string,
  profile: string,
  from: number,
  seeds: number,
): Promise<{ seed: number; why: string } | null> {
  const args = [
    join(folder, 'dist/sim/main.js'),
    '--from',
    String(from),
    '--seeds',
    String(seeds),
    '--profile',
    profile,
    '--first',
    '--jobs',
    '1',
  ]
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk
  })
  await once(child, 'close')
  const match = /^seed (\d+) .*?FAILED: (.*)$/m.exec(output)
  if (match !== null) return { seed: Number(match[1]), why: match[2]!.slice(0, 90) }
  if (child.exitCode !== 0) throw new Error(`the simulator ended with code ${child.exitCode}:\n${output.slice(-2000)}`)
  return null
}

async function main(filter: string): Promise<number> {
  const chosen = MUTANTS.filter(({ name }) => name.includes(filter))
  if (chosen.length === 0) throw new Error(`no mutant's name contains ${JSON.stringify(filter)}`)
  const work = mkdtempSync(join(tmpdir(), 'compasso-mutants-'))
  let missed = 0
  try {
    const base = join(work, 'base')
    makeBase(base)
    // Most mutants are caught by their first seeds, so the cores share the mutants and not the seeds.
    const waiting = chosen.entries()
    const huntWaiting = async (): Promise<void> => {
      for (const [index, mutant] of waiting) {
        const folder = join(work, String(index))
        makeCopy(base, folder, mutant)
        const { profile, seeds, caughtBy } = mutant
        const known = caughtBy === undefined ? null : await hunt(folder, profile, caughtBy, 1)
        const found = known ?? (await hunt(folder, profile, 1, seeds))
        rmSync(folder, { recursive: true })
        if (found === null) missed++
        const verdict =
          found === null ? `NOT CAUGHT in ${mutant.seeds} seeds` : `caught by seed ${found.seed}: ${found.why}`
        console.log(`${found === null ? '✖' : '✔'} ${mutant.name} (${mutant.profile}): ${verdict}`)
      }
    }
    const hunts = await Promise.allSettled(Array.from({ length: availableParallelism() }, huntWaiting))
    for (const ended of hunts) if (ended.status === 'rejected') throw ended.reason
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
  console.log(`${chosen.length} mutants, ${chosen.length - missed} caught`)
  return missed > 0 ? 1 : 0
}

process.exitCode = await main(process.argv[2] ?? '')
