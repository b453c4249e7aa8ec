/** Which test files of a release run against this build: those that use it only as a user's program could. */
import { spawnSync } from 'node:child_process'
import { CHECKOUT } from '../support/clients/python-package.ts'
import { EXCEPTIONS } from './exceptions.ts'

export const PREFIX = 'released/'

const LEFT_OUT: readonly RegExp[] = [
  // These inject faults into the processes, speak their internal protocols, or call their code.
  /^e2e\/(engines|faults|overload|processes)\//,
  /^e2e\/storage\/(cuts|diverged|little-room|safety)/,
  /^e2e\/security\/(intruders|key-hosts|key-removal|names)/,
  /^e2e\/operating\/(identity|scaling|snapshots)/,
  /^e2e\/(backup\/(engines|hosts)|nodes\/(clone|hosts|strangers)|commands\/whole-answers)/,
  /^e2e\/salvage\/places/,
  /^docker\/(lab|starved)/,
  // These read the console's pages, whose markup is no interface.
  /^e2e\/console\//,
  // These test the checkout's own tools and files, or an upgrade to the release itself.
  /^e2e\/(clients\/client-package|commands\/bench|runtimes\/|listener\/earlier-policies)/,
  /^e2e\/operating\/(alerts|first-build|old-|rolling-upgrade|upgrade)/,
  /^docker\/(backup|compose|kubernetes|one-node|systemd)/,
]

/** The names of these files for the runner, such as `released/e2e/first-job`. A checkout without the commit has none. */
export function releasedFiles(commit: string): string[] {
  const words = ['ls-tree', '-r', '--name-only', commit, 'test/e2e', 'test/docker']
  const { stdout } = spawnSync('git', words, { cwd: CHECKOUT, encoding: 'utf8' })
  const names = stdout?.match(/(?<=^test\/).*(?=\.test\.ts$)/gm) ?? []
  return names
    .filter((name) => !LEFT_OUT.some((pattern) => pattern.test(name)))
    .filter((name) => !EXCEPTIONS.some((one) => one.file === name && 'isWhole' in one))
    .map((name) => PREFIX + name)
}
