/** What a user has who installs Compasso: a shell, and a git repository. */
import { execFile } from 'node:child_process'
import { delimiter } from 'node:path'
import { promisify } from 'node:util'
import { CHECKOUT } from './python-package.ts'

const run = promisify(execFile)
const MANIFESTS = ['package.json', 'package-lock.json', 'tsconfig.json', '.npmrc', '.gitignore', '.dockerignore']
const SOURCES = ['.env.example', 'CHANGELOG.md', 'Dockerfile', 'LICENSE', 'bin', 'clients', 'docs', 'scripts', 'src']

/** The variables of a user's shell: without those of the npm that runs the test. */
export const USER_ENV: NodeJS.ProcessEnv = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('npm_'))),
  PATH: process.env
    .PATH!.split(delimiter)
    .filter((folder) => !folder.includes('node_modules/.bin'))
    .join(delimiter),
}

/** Makes a repository with the checkout's files as they are, committed or not. It lacks the tests, to compile sooner. */
export async function makeRepository(repository: string): Promise<void> {
  await run('git', ['init', '--quiet', '--bare', repository])
  const git = (...words: string[]): Promise<unknown> =>
    run('git', ['--git-dir', repository, '--work-tree', CHECKOUT, ...words], { cwd: CHECKOUT })
  await git('add', ...MANIFESTS, ...SOURCES)
  await git('-c', 'user.name=test', '-c', 'user.email=test@example.org', 'commit', '--no-gpg-sign', '-qm', 'Test')
}
