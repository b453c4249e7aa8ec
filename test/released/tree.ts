/**
 * A checkout of a release whose programs are those of another build. Its tests start programs by their paths, so links
 * at those paths are enough. Whatever a test imports stays the release's own code, so no refactoring concerns it.
 */

import { execFileSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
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
const INSTALLED_TOOLS = ['node_modules', '.ci/hosts', '.ci/libraries']
const LIBRARIES = ['dist/src/client/client.js', 'clients/python/compasso', 'tsconfig.json']
/** The tests check programs against the types of these files of the release, which this build has there. */
const TYPES = {
  'src/client/client.ts': 'src/client/client.ts',
  'src/testing/testing.ts': 'src/run/testing/testing.ts',
}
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
  await unpackRelease(folder, commit, build)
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
  if (hasNewLibraries)
    for (const [path, target] of Object.entries(TYPES))
      writeFileSync(clear(path), `export * from ${JSON.stringify(join(build, target).replace(/ts$/, 'js'))}\n`)
  for (const path of ['package.json', ...(buildsImage ? IMAGE_SOURCES : [])])
    cpSync(join(build, path), clear(path), { recursive: true })
  await takeNewestLevel(folder, build)
}

/** Compiling costs more than most files' tests, so the build's `dist` keeps the result. */
async function unpackRelease(folder: string, commit: string, build: string): Promise<void> {
  const archive = join(build, 'dist', `${commit}.tar`)
  if (existsSync(archive)) {
    execFileSync('tar', ['-xf', archive], { cwd: folder })
    return
  }
  await compileCommit(commit, folder)
  // Several files may run at once.
  const part = `${archive}.${process.pid}`
  execFileSync('tar', ['-cf', part, '--exclude=./node_modules', '.'], { cwd: folder })
  renameSync(part, archive)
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
