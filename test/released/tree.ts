/**
 * A checkout of a release whose programs are those of another build. Its tests start programs by their paths, so links
 * at those paths are enough. Whatever a test imports stays the release's own code, so no refactoring concerns it.
 */

import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { programFolderOf } from '../../src/platform/process/programs.ts'
import { compileCommit } from '../support/fixtures/old-build.ts'

const PROGRAMS = ['bin', 'compasso', 'scripts', 'dist/src/cli/tab.js', 'dist/src/run']
/** The release's programs that this build has elsewhere, beside those of the roles. */
const MOVED = {
  'dist/src/testing': 'dist/src/run/testing',
  'dist/src/node/rabbitmqctl/main.js': 'dist/src/rabbitmq/rabbitmqctl/main.js',
  'dist/src/node/rabbitmqadmin/main.js': 'dist/src/rabbitmq/rabbitmqadmin/main.js',
}
const INSTALLED_TOOLS = ['.ci/hosts', '.ci/libraries']
/** The tests check programs against the types in `src`. */
const LIBRARIES = ['dist/src/client/client.js', 'src', 'clients/python/compasso']
/** Docker follows no link that leaves the folder, so these are copied. */
const IMAGE_SOURCES = ['Dockerfile', '.dockerignore', '.npmrc', 'package-lock.json', 'tsconfig.json', 'scripts', 'src']

export type TreeOptions = {
  /** The compiled checkout whose programs run. */
  build: string
  /** Whether the tests also get the libraries of that build, instead of the release's. */
  hasNewLibraries: boolean
  /** Whether the tests build the image. */
  buildsImage: boolean
}

/** Fills an empty folder. */
export async function makeTree(folder: string, commit: string, options: TreeOptions): Promise<void> {
  const { build, hasNewLibraries, buildsImage } = options
  await compileCommit(commit, folder)
  const roles = readdirSync(join(folder, 'dist/src')).filter((role) =>
    existsSync(join(folder, 'dist/src', role, 'main.js')),
  )
  const same = [...PROGRAMS, ...INSTALLED_TOOLS, ...(hasNewLibraries ? LIBRARIES : [])]
  const links = [
    ...roles.flatMap((role) =>
      ['dist/src', 'dist/bundles'].map(
        (top) => [`${top}/${role}/main.js`, `${top}/${programFolderOf(role)}/main.js`] as const,
      ),
    ),
    ...Object.entries(MOVED),
    ...same.map((path) => [path, path] as const),
  ]
  const clear = (path: string): string => {
    rmSync(join(folder, path), { recursive: true, force: true })
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    return join(folder, path)
  }
  for (const [path, target] of links) symlinkSync(join(build, target), clear(path))
  for (const path of ['package.json', ...(buildsImage ? IMAGE_SOURCES : [])])
    cpSync(join(build, path), clear(path), { recursive: true })
  await takeNewestLevel(folder, build)
}

/** A test that waits for the newest feature level means that of the build. */
async function takeNewestLevel(folder: string, build: string): Promise<void> {
  const path = 'dist/src/protocol/levels.js'
  const { NEWEST_LEVEL } = await import(pathToFileURL(join(build, path)).href)
  const code = readFileSync(join(folder, path), 'utf8')
  const value = /(?<=const NEWEST_LEVEL = ).*/
  if (!value.test(code)) throw new Error(`the release's ${path} does not define NEWEST_LEVEL`)
  writeFileSync(join(folder, path), code.replace(value, NEWEST_LEVEL))
}
