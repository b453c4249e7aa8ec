/** Runs the named test file of the newest release on this build, with the release's libraries and with this build's. */
import assert from 'node:assert/strict'
import { realpathSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { ROOT } from '../runner/files.ts'
import { NEWEST_RELEASE } from '../support/fixtures/releases.ts'
import { temporaryFolder } from '../support/temporary.ts'
import { EXCEPTIONS } from './exceptions.ts'
import { leaveOutCases } from './python.ts'
import { runFile, usesLibraries } from './run.ts'
import { makeTree } from './tree.ts'

const file = process.argv[2]!
const exceptions = EXCEPTIONS.filter((one) => one.file === file)
const ofTests = exceptions.filter((one) => 'test' in one)
const unused = new Set(ofTests.filter(({ message }) => message !== null))

async function treeFor(t: TestContext, hasNewLibraries: boolean): Promise<string> {
  const tree = realpathSync(temporaryFolder(t))
  await makeTree(tree, NEWEST_RELEASE.commit, { build: ROOT, hasNewLibraries, buildsImage: file.startsWith('docker/') })
  for (const one of exceptions) if ('cases' in one) leaveOutCases(tree, one.cases)
  return tree
}

async function assertPasses(t: TestContext, hasNewLibraries: boolean, tree: string): Promise<void> {
  const inForce = ofTests.filter(({ isOfNewLibraries }) => hasNewLibraries || !isOfNewLibraries)
  const notRun = inForce.filter(({ message }) => message === null).map(({ test }) => test)
  const { passed, skipped, failed, output } = await runFile(tree, file, ROOT, notRun)
  const unexcused = failed.filter(({ test, message }) => {
    const exception = inForce.find((one) => one.test.test(test) && one.message?.test(message))
    if (exception !== undefined) unused.delete(exception)
    return exception === undefined
  })
  const names = unexcused.map(({ test }) => test).join('\n')
  assert.ok(unexcused.length === 0, `a program for ${NEWEST_RELEASE.name} may break:\n${names}\n\n${output}`)
  assert.ok(passed + skipped + failed.length > 0, `no test has run:\n${output}`)
  if (passed + failed.length === 0) t.skip('all its tests are skipped')
  t.diagnostic(`${passed} passed, ${failed.length} excused, ${skipped} skipped`)
}

test(`${file} of ${NEWEST_RELEASE.name}`, async (t) => {
  const tree = await treeFor(t, false)
  await t.test("with the release's libraries", (t) => assertPasses(t, false, tree))
  if (usesLibraries(tree, file))
    await t.test("with this build's libraries", async (t) => assertPasses(t, true, await treeFor(t, true)))
  assert.deepEqual([...unused], [], 'these entries of test/released/exceptions.ts excuse no failure')
})
