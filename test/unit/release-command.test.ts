/** `npm run release` builds nothing from a checkout that is not the release, or without its tools. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { packageRoot } from '../../src/platform/base/version.ts'
import { temporaryFolder } from '../support/temporary.ts'

/** Runs the command without any tool, in a checkout of version 1.2.3. @returns its errors */
function refusal(t: TestContext, words: string[], { python = '1.2.3', heading = '1.2.3', readme = '' } = {}): string {
  const cwd = temporaryFolder(t)
  cpSync(join(packageRoot(), 'scripts'), join(cwd, 'scripts'), { recursive: true })
  for (const folder of ['.', 'clients/node', 'clients/python']) {
    mkdirSync(join(cwd, folder), { recursive: true })
    writeFileSync(join(cwd, folder, 'README.md'), readme)
  }
  writeFileSync(join(cwd, 'package.json'), '{"version":"1.2.3"}')
  writeFileSync(join(cwd, 'clients/python/pyproject.toml'), `[project]\nversion = "${python}"\n`)
  writeFileSync(join(cwd, 'CHANGELOG.md'), `# Changelog\n\n## ${heading}\n\n## 1.2.2\n`)
  const options = { cwd, env: { PATH: cwd }, encoding: 'utf8' } as const
  const { status, stderr } = spawnSync(process.execPath, ['scripts/release.mjs', ...words], options)
  assert.equal(status, 1)
  assert.ok(!existsSync(join(cwd, 'dist')))
  return stderr
}

const NO_TOOLS = /^compasso: a release needs Python with pip.*\ncompasso: a release needs a running Docker engine.*\n$/

test('with the right tag, or with none, it names each missing tool', (t) => {
  assert.match(refusal(t, ['--tag', 'v1.2.3']), NO_TOOLS)
  assert.match(refusal(t, [], { heading: '1.2.3 (unreleased)', readme: 'It is not published yet.' }), NO_TOOLS)
})

test('the tag, both versions and the changelog must agree', (t) => {
  for (const tag of ['v1.2.4', '']) assert.match(refusal(t, ['--tag', tag]), /the tag is .* needs v1\.2\.3\n$/)
  assert.match(refusal(t, [], { python: '1.2.2' }), /pyproject\.toml has 1\.2\.2, but package\.json has 1\.2\.3\n$/)
  for (const heading of ['1.2.3 (unreleased)', '1.2.3 - Unreleased', '1.2.30'])
    assert.match(refusal(t, ['--tag', 'v1.2.3'], { heading }), /^compasso: CHANGELOG\.md begins with .*\n$/)
})

test("no registry's page may say that its package is not published", (t) => {
  const errors = refusal(t, ['--tag', 'v1.2.3'], { readme: 'It is not\npublished yet.' })
  assert.deepEqual(errors.match(/\S*README\.md/g), ['README.md', 'clients/node/README.md', 'clients/python/README.md'])
})

test('a tag without its option is not ignored', (t) => {
  assert.match(refusal(t, ['v1.2.3']), /the only option is --tag v1\.2\.3\n$/)
})
