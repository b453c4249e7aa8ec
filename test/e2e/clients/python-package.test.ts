/** The tests of clients/python, and those that cross between Node and Python. */
import { test } from 'node:test'
import { PYTHON, PYTHON_ENV, packageIsMissing } from '../../support/clients/python-package.ts'
import { crossCancellations } from './python-cancelled.ts'
import { ERASING, OTHER_FILES, prepareFiles } from './python-files.ts'
import { crossLargeValues } from './python-large.ts'
import { crossTrace } from './python-trace.ts'
import { crossWaits } from './python-waits.ts'
import { crossLanguages } from './python-workflow.ts'

test('the Python package passes its tests', { skip: packageIsMissing(), concurrency: 2 }, async (t) => {
  const { key, run } = await prepareFiles(t, PYTHON, PYTHON_ENV)
  await Promise.all([
    ...OTHER_FILES.map(run),
    t.test('Node, threads and asyncio take over a workflow from each other, and no step runs twice', (t) =>
      crossLanguages(t, key),
    ),
    t.test('Node and Python take turns on a workflow that waits, and agree on its record', (t) => crossWaits(t, key)),
    t.test('Node and Python replay what the other has cancelled', (t) => crossCancellations(t, key)),
    t.test('Node and Python agree on large values and on their digests', (t) => crossLargeValues(t, key)),
  ])
  await t.test('a trace goes from Node through Python and back', (t) => crossTrace(t, key))
  await run(ERASING)
})
