/** Each stored rule has a mutant, in which it always holds. The replay of its fixture must catch that mutant. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { test } from 'node:test'
import * as rules from '../../../src/upgrade/stored-rules.ts'
import type { Recording } from './recordings.ts'

const RULES_URL = import.meta.resolve('../../../src/upgrade/stored-rules.js')
const MUTABLE_URL = `${RULES_URL}?mutable`
const SOURCE = readFileSync(new URL('../../../../src/upgrade/stored-rules.ts', import.meta.url), 'utf8')

// The modules that are loaded from here on get rules that obey `mutant`.
registerHooks({
  resolve(specifier, context, next) {
    const resolved = next(specifier, context)
    return resolved.url === RULES_URL && context.parentURL !== MUTABLE_URL ? { url: MUTABLE_URL } : resolved
  },
  load(url, context, next) {
    if (url !== MUTABLE_URL) return next(url, context)
    const source = [
      `import * as rules from '${RULES_URL}'`,
      'export const mutant = { name: null }',
      ...Object.keys(rules).map(
        (name) => `export const ${name} = (level) => mutant.name === '${name}' || rules.${name}(level)`,
      ),
    ].join('\n')
    return { format: 'module', source, shortCircuit: true }
  },
})
const { mutant }: { mutant: { name: string | null } } = await import(MUTABLE_URL)
const { readRecordings, replay } = await import('./recordings.ts')

function differs(recording: Recording): boolean {
  try {
    return replay(recording) !== recording.sha256
  } catch {
    return true
  }
}

for (const name of Object.keys(rules))
  test(`the fixture of ${name} catches its mutant`, () => {
    const fixture = new RegExp(`@fixture (\\S+)\\s+\\*/\\nexport const ${name} `).exec(SOURCE)?.[1]
    assert.ok(fixture !== undefined, 'the rule names no fixture')
    mutant.name = name
    const catching = readRecordings(fixture).find(differs)
    mutant.name = null
    assert.ok(catching !== undefined, `no recording of ${fixture} depends on the rule`)
    assert.equal(replay(catching), catching.sha256, catching.name)
  })
