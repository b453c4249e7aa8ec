/** The upgrade steps of the unreleased version, each of which excuses the removals that name it. */
import { readFileSync } from 'node:fs'

const changelog = readFileSync(new URL('../../../CHANGELOG.md', import.meta.url), 'utf8')
const [, newest = ''] = changelog.split(/^## /m)
const toDo = newest.split(/^### /m).find((section) => section.startsWith('What you must do')) ?? ''

/** The anchors of the headings below "What you must do". */
export const UPGRADE_STEPS: readonly string[] = [...toDo.matchAll(/^#### (.+)/gm)].map(([, title]) =>
  title!
    .trim()
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-'),
)

export function requireUpgradeStep(step: string): void {
  if (!UPGRADE_STEPS.includes(step))
    throw new Error(`CHANGELOG.md has no upgrade step #${step}; it has: ${UPGRADE_STEPS.join(', ')}`)
}
