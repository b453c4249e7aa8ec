/** The advice for a `require` that cannot load ES modules. `e2e/clients/client-package` has that of an older Node. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { compileFunction } from 'node:vm'
import { CHECKOUT } from '../support/clients/python-package.ts'

test("under Jest, the advice names Jest's mode for ES modules", () => {
  const path = join(CHECKOUT, 'scripts/require-module.cjs')
  const loaded = { exports: (_: () => unknown): unknown => null }
  // Jest gives each file the variable `jest`.
  compileFunction(readFileSync(path, 'utf8'), ['module', 'require', 'jest'])(loaded, createRequire(path), {})
  for (const error of [new SyntaxError('import'), Object.assign(new Error(), { code: 'ERR_REQUIRE_ESM' })])
    assert.throws(
      () => loaded.exports(() => assert.fail(error)),
      /which Jest cannot require; .* NODE_OPTIONS=--experimental-vm-modules$/,
    )
})
