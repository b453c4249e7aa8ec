/**
 * Writes each entry of a package as one CommonJS file, for Jest and other loaders that cannot require an ES module. The
 * conditions in package.json give all others the ES module, so that `import` and `require` share one copy.
 */
import { join } from 'node:path'
import { root } from './setup.mjs'

/** esbuild exports getters, which `jest.spyOn` cannot replace. */
const PLAIN_EXPORTS = "module.exports = Object.defineProperty({ ...module.exports }, '__esModule', { value: true })"

/**
 * @param {string} folder the folder of the package
 * @param {string[]} entries the compiled modules, without an ending
 */
export async function writeCommonJs(folder, entries) {
  // It may have been installed since this program began.
  const { build } = await import('esbuild')
  for (const entry of entries)
    await build({
      absWorkingDir: root,
      entryPoints: [join(root, 'dist', `${entry}.js`)],
      // src/run/launcher/launch.ts finds its programs from any folder two levels below dist/src.
      outfile: join(folder, 'dist', `${entry}.cjs`),
      bundle: true,
      packages: 'external',
      platform: 'node',
      format: 'cjs',
      define: { 'import.meta.url': '__filename', 'import.meta.dirname': '__dirname' },
      footer: { js: PLAIN_EXPORTS },
    })
}
