/** The report of the public surface: one file for each part, with one fact on each line. */
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { requireUpgradeStep } from '../upgrade-steps.ts'
import { tightens } from './required.ts'

/** The facts of each part. */
export type Surface = Readonly<Record<string, readonly string[]>>

/**
 * Facts, each after the name of its file. `lost` ones are only in the report, `added` ones only in the build.
 * `required` ones are only in the build too, but cannot be added: they require a further member of an existing type.
 */
export type Difference = { lost: string[]; added: string[]; required: string[] }

const fileOf = (folder: string, part: string): string => join(folder, `${part}.txt`)
const sorted = (facts: readonly string[]): string[] => [...new Set(facts)].sort()

export function compare(folder: string, surface: Surface): Difference {
  const parts = readdirSync(folder).flatMap((name) => (name.endsWith('.txt') ? basename(name, '.txt') : []))
  const difference: Difference = { lost: [], added: [], required: [] }
  for (const part of sorted([...parts, ...Object.keys(surface)])) {
    const file = fileOf(folder, part)
    const promised = new Set(existsSync(file) ? readFileSync(file, 'utf8').match(/[^\r\n]+/g) : [])
    const found = new Set(sorted(surface[part] ?? []))
    for (const fact of promised) if (!found.has(fact)) difference.lost.push(`api/${part}.txt: ${fact}`)
    for (const fact of found)
      if (!promised.has(fact))
        difference[tightens(fact, promised) ? 'required' : 'added'].push(`api/${part}.txt: ${fact}`)
  }
  return difference
}

/**
 * Adds the new facts to the report.
 * @returns these facts
 * @throws before it writes anything, if the report has a fact that the build lacks, or a type requires more
 */
export function record(folder: string, surface: Surface): string[] {
  const { lost, added, required } = compare(folder, surface)
  if (lost.length > 0) throw new Error(explainLost(lost))
  if (required.length > 0) throw new Error(explainRequired(required))
  for (const [part, facts] of Object.entries(surface))
    writeFileSync(fileOf(folder, part), `${sorted(facts).join('\n')}\n`)
  return added
}

/**
 * Moves the lost facts that match a pattern to `removed/<step>.txt`.
 * @param step the anchor of the upgrade step in the changelog
 * @returns these facts
 */
export function recordRemoval(folder: string, surface: Surface, step: string, pattern: RegExp): string[] {
  requireUpgradeStep(step)
  const removed = compare(folder, surface).lost.filter((fact) => pattern.test(fact))
  if (removed.length === 0) throw new Error(`the build lacks no fact that matches ${pattern}`)
  mkdirSync(join(folder, 'removed'), { recursive: true })
  appendFileSync(fileOf(join(folder, 'removed'), step), `${removed.join('\n')}\n`)
  for (const part of Object.keys(surface)) {
    const facts = readFileSync(fileOf(folder, part), 'utf8').match(/[^\r\n]+/g) ?? []
    const kept = facts.filter((fact) => !removed.includes(`api/${part}.txt: ${fact}`))
    writeFileSync(fileOf(folder, part), `${kept.join('\n')}\n`)
  }
  return removed
}

const listed = (facts: readonly string[]): string => facts.map((fact) => `  ${fact}\n`).join('')

export const explainLost = (lost: readonly string[]): string =>
  `A program written against the last release must keep working, but this build breaks these promises:\n${listed(lost)}` +
  'Bring them back, or if users gain, write the upgrade step and record the removal as api/README.md says.'

export const explainRequired = (required: readonly string[]): string =>
  `A program that makes its own value of an exported type would no longer compile:\n${listed(required)}` +
  'Put each new member on a new type that extends the old one, or make it optional.'

export const explainAdded = (added: readonly string[]): string =>
  `This build offers more than its report promises:\n${listed(added)}` +
  'If it is meant to stay, record it and commit api/: node scripts/run.mjs test/support/surface/main.js'
