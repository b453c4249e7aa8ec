/** Records additions to the public surface in api/: `node scripts/run.mjs test/support/surface/main.js`. */
import { REPORT_FOLDER, readSurface } from './facts.ts'
import { record } from './report.ts'

const surface = await readSurface()
try {
  const added = record(REPORT_FOLDER, surface)
  console.log(added.length === 0 ? 'api/ is up to date' : added.map((fact) => `added to ${fact}`).join('\n'))
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
}
