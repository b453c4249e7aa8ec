/** Where tests find the product's programs. */

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { programFolderOf } from '../../../src/platform/process/programs.ts'

const DIST = join(import.meta.dirname, '..', '..', '..')

/** The Node that runs clusters and commands. It is not that of the tests when they try the library on an older one. */
export const CLUSTER_NODE: string = process.env.COMPASSO_CLUSTER_NODE ?? process.execPath

export const shippedProgram = (name: string): string => join(DIST, 'src', programFolderOf(name), 'main.js')
export const bundledProgram = (name: string): string => join(DIST, 'bundles', programFolderOf(name), 'main.js')

/** A program's folder in another built checkout, such as that of the last release, which has all at the top of `src`. */
export function programFolderIn(root: string, name: string): string {
  const nested = join(root, 'dist/src', programFolderOf(name))
  return existsSync(join(nested, 'main.js')) ? nested : join(root, 'dist/src', name)
}

/** The runner has bundle-main.ts make them before a long run, and the next compilation removes them. */
export const hasBundles = (): boolean => existsSync(bundledProgram('cli'))

/** A bundle starts sooner. Benchmarks and chaos runs are not tests, and get the files that users get. */
export const programOf = (name: string): string =>
  process.env.NODE_TEST_CONTEXT && hasBundles() ? bundledProgram(name) : shippedProgram(name)
