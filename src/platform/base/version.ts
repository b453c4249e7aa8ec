/** The folder and the version of this package. */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** package.json is next to src/, or next to dist/ in compiled code. */
export const packageRoot = (): string =>
  join(import.meta.dirname, import.meta.url.endsWith('.ts') ? '../../..' : '../../../..')

export function version(): string {
  return JSON.parse(readFileSync(join(packageRoot(), 'package.json'), 'utf8')).version
}
