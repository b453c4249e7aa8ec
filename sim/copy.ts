/** A copy of the build, which a run may change. */
import { cpSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../..', import.meta.url))
const PARTS = ['src', 'sim']

/** Copies everything that the simulator needs, so that mutants and builds do not disturb each other. */
export function makeCopy(folder: string): void {
  const filter = (path: string): boolean => !path.endsWith('.map') && !path.endsWith('.d.ts')
  for (const part of PARTS) cpSync(join(root, 'dist', part), join(folder, 'dist', part), { recursive: true, filter })
  cpSync(join(root, 'package.json'), join(folder, 'package.json'))
  for (const name of ['node_modules', 'docs', 'test']) symlinkSync(join(root, name), join(folder, name))
}
