/** Records changes of the public surface in api/: `node scripts/run.mjs test/support/surface/main.js [STEP PATTERN]`. */
import { REPORT_FOLDER, readSurface } from './facts.ts'
import { record, recordRemoval } from './report.ts'

const [step, pattern = ''] = process.argv.slice(2)
const surface = await readSurface()
try {
  const changes =
    step === undefined
      ? record(REPORT_FOLDER, surface).map((fact) => `added to ${fact}`)
      : recordRemoval(REPORT_FOLDER, surface, step, new RegExp(pattern)).map((fact) => `removed from ${fact}`)
  console.log(changes.length === 0 ? 'api/ is up to date' : changes.join('\n'))
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 1
}
