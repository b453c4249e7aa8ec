/** Git for Windows gives text files CRLF by default, which breaks the image's scripts and the fixtures. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { temporaryFolder } from '../support/temporary.ts'

const ROOT = join(import.meta.dirname, '..', '..', '..')
const skip = !existsSync(join(ROOT, '.git')) && 'this is no clone'

test('a checkout on Windows has the same scripts and fixtures', { skip }, (t) => {
  const folder = temporaryFolder(t)
  const git = (words: string[], input = ''): string =>
    execFileSync('git', words, { cwd: ROOT, input, encoding: 'utf8' })
  const listed = git(['ls-files', '-z', '--', 'bin', 'scripts', 'deploy', 'examples', 'Dockerfile', 'test/vectors'])
  git(['-c', 'core.autocrlf=true', 'checkout-index', '-z', '--stdin', `--prefix=${folder}/`], listed)
  const hasCrLf = (root: string, path: string): boolean => readFileSync(join(root, path)).includes('\r\n')
  const paths = listed.split('\0').filter((path) => path !== '' && existsSync(join(ROOT, path)))
  assert.ok(paths.includes('scripts/container/health'))
  assert.deepEqual(
    paths.filter((path) => hasCrLf(folder, path) !== hasCrLf(ROOT, path)),
    [],
  )
})
