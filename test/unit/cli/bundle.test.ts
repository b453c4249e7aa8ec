import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync, statSync } from 'node:fs'
import { test } from 'node:test'
import { BUNDLE, MODULAR_COMMANDS } from '../../../src/cli/bundle.ts'
import { commandNames } from '../../../src/cli/program.ts'
import { ClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { monitoringToken } from '../../../src/platform/keys/tokens.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const urlOf = (path: string): string => JSON.stringify(new URL(`../../../src/${path}`, import.meta.url))

/** V8 accepts stored code only under the flags with which it was stored, and the tests' runner has others. */
const evaluate = (code: string, variables = {}): string =>
  execFileSync(process.execPath, ['--input-type=module', '--eval', code], { env: variables, encoding: 'utf8' }).trim()

test('the bundle can load no plug-in, and each command that can is one that runs from the modules', () => {
  const sources = readFileSync(BUNDLE, 'utf8').match(/(?<=^\/\/ dist\/src\/)\S+/gm)!
  assert.ok(sources.includes('cli/program.js'))
  assert.ok(!sources.includes('platform/process/plugins.js'), 'add the command to MODULAR_COMMANDS')
  for (const [command, files] of Object.entries(MODULAR_COMMANDS)) {
    assert.ok(commandNames().includes(command), command)
    for (const file of files) assert.ok(statSync(new URL(JSON.parse(urlOf(file)))).isFile(), file)
  }
})

test('V8 accepts the code that the build has stored', () => {
  const code = `import { compileScript } from ${urlOf('platform/process/script.js')}
    console.log(compileScript(${JSON.stringify(BUNDLE)}).cachedDataRejected)`
  assert.equal(evaluate(code), 'false')
})

test("a command in the bundle has the key that a container's entry point has read for it", async (t) => {
  const keysDir = temporaryFolder(t)
  const key = new ClusterKey()
  const code = `import { ClusterKey, keepClusterKey } from ${urlOf('platform/keys/cluster-key.js')}
    keepClusterKey(process.env.KEYS_DIR, new ClusterKey(Buffer.from('${key.reveal()}', 'hex')))
    process.argv = ['node', 'compasso', 'monitoring-token']
    await import(${urlOf('cli/main.js')})`
  // With an address of its own, the command looks for no node on this machine.
  const variables = { KEYS_DIR: keysDir, REF_URL: `tcp://127.0.0.1:${await freePorts(1)}` }
  assert.equal(evaluate(code, variables), monitoringToken(key))
})
