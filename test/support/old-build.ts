/** Compiles an earlier commit of this repository, without a type check and for the packages that are installed now. */
import { execFile, spawnSync } from 'node:child_process'
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'

/** The previous release. It knows only level 6 of the rules. */
export const RELEASE = '676aa337db795d493ba389ec60bb66fc44ca876f'

const CHECKOUT = join(import.meta.dirname, '..', '..', '..')
const COMPILER = join(CHECKOUT, 'node_modules', 'typescript', 'bin', 'tsc')
/** Runs its arguments, with the program of the same role from the build beside it. */
const SCRIPT = `for word; do
  shift
  case $word in */main.js) role=\${word%/main.js}; word=\${0%/*}/dist/src/\${role##*/}/main.js ;; esac
  set -- "$@" "$word"
done
exec "$@"
`

const run = promisify(execFile)

/** A reason to skip a test if the checkout lacks a commit, as a shallow one does. In CI, the test runs and fails. */
export function lacksCommit(commit: string): string | false {
  const isThere = spawnSync('git', ['cat-file', '-e', commit], { cwd: CHECKOUT }).status === 0
  return !isThere && process.env.CI !== 'true' && `this checkout lacks the commit ${commit}: git fetch --unshallow`
}

/** @returns a command to put in front of Node (hostile/control.ts), so that a process runs that build */
export async function buildCommit(commit: string, folder: string): Promise<string[]> {
  const archive = join(folder, 'sources.tar')
  await run('git', ['archive', '--output', archive, commit, 'src', 'package.json', 'tsconfig.json'], { cwd: CHECKOUT })
  await run('tar', ['-xf', archive, '--no-same-owner'], { cwd: folder })
  symlinkSync(join(CHECKOUT, 'node_modules'), join(folder, 'node_modules'))
  await run(process.execPath, [COMPILER, '--noCheck', '--noResolve', '--sourceMap', 'false'], { cwd: folder })
  writeFileSync(join(folder, 'run.sh'), SCRIPT)
  return ['sh', join(folder, 'run.sh')]
}
