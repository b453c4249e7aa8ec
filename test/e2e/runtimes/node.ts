/** Runs the tests of the TypeScript library on another Node than the one of this run. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { test } from 'node:test'
import { CHECKOUT } from '../../support/clients/python-package.ts'
import { watch } from '../processes/broker-harness.ts'
import { findRuntime } from './installed.ts'

/** Arguments of the runner. Their clusters and commands stay on the Node of this run. */
const CHOICES = [
  ['unit', 'unit/client/'],
  ['sim', 'sim/workflows/'],
  ['e2e', 'clients/unknown-runtimes'],
  ['e2e', 'clients/payloads'],
  ['e2e', 'queues/signals'],
  ['e2e', 'queues/workers'],
  ['e2e', 'queues/workflow-handle'],
]

export function testOnNode(age: 'oldest' | 'newest'): void {
  const { version, program, skip } = findRuntime(`node-${age}`)
  test(`the TypeScript library passes its tests on Node ${version}`, { skip }, async (t) => {
    for (const words of CHOICES)
      await t.test(words.join(' '), async () => {
        const env = { ...process.env, COMPASSO_CLUSTER_NODE: process.execPath }
        const { child, output } = watch(spawn(program, [join(CHECKOUT, 'dist/test/runner/main.js'), ...words], { env }))
        const [code] = await once(child, 'close')
        assert.equal(code, 0, output())
      })
  })
}
