/** Runs the tests of clients/python on another Python than the system's. */
import { join } from 'node:path'
import { test } from 'node:test'
import { CHECKOUT, PYTHON_ENV } from '../../support/clients/python-package.ts'
import { ERASING, OTHER_FILES, prepareFiles } from '../clients/python-files.ts'
import { findRuntime } from './installed.ts'

export function testOnPython(age: 'oldest' | 'newest'): void {
  const { version, program, skip } = findRuntime(`python-${age}`)
  test(`the Python package passes its tests on Python ${version}`, { skip, concurrency: 2 }, async (t) => {
    const { run } = await prepareFiles(t, program, { ...PYTHON_ENV, PYTHONPATH: join(CHECKOUT, 'clients/python') })
    await Promise.all(OTHER_FILES.map(run))
    await run(ERASING)
  })
}
