/**
 * Copies the files of the console's page that the compiler does not write: styles, the icon, libraries and fonts. An
 * installation thus needs none of their packages. The Dockerfile runs this too, so it imports no other script.
 */
import { cpSync, globSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { LIBRARIES } from '../dist/src/console/page-files.js'

const FONTS = '@fontsource-variable/source-serif-4'
const OWN_FILES = '**/*.{css,svg}'

const root = join(import.meta.dirname, '..')
const source = join(root, 'src', 'console', 'page')
const target = join(root, 'dist', 'src', 'console', 'page')

for (const old of globSync([OWN_FILES, 'lib'], { cwd: target })) rmSync(join(target, old), { recursive: true })
for (const path of globSync(OWN_FILES, { cwd: source })) cpSync(join(source, path), join(target, path))

const copy = (name, path) => cpSync(fileURLToPath(import.meta.resolve(name)), join(target, 'lib', path))
for (const name of LIBRARIES) {
  copy(name, `${name}.js`)
  // Their source maps stay behind.
  const path = join(target, 'lib', `${name}.js`)
  writeFileSync(path, readFileSync(path, 'utf8').replace(/^\/\/# sourceMappingURL=.*/m, ''))
}
for (const style of ['normal', 'italic'])
  copy(`${FONTS}/files/source-serif-4-latin-wght-${style}.woff2`, `serif-${style}.woff2`)

const packages = new Set([...LIBRARIES, FONTS].map((name) => /^(@[^/]+\/)?[^/]+/.exec(name)[0]))
const licenceOf = (name) => `${name}:\n\n${readFileSync(join(root, 'node_modules', name, 'LICENSE'), 'utf8')}`
writeFileSync(join(target, 'lib', 'LICENSES'), [...packages].map(licenceOf).join('\n'))
