/**
 * Builds all that `compasso-cluster` ships into this checkout. npm runs it as `prepack` for `npm pack`, but only as
 * `prepare` when another project installs the package from git or from a folder. `prepare` also runs for `npm ci` and
 * `npx compasso` in the checkout itself, where it does nothing.
 */
import { realpathSync } from 'node:fs'
import { writeCommonJs } from './commonjs.mjs'
import { root, setup } from './setup.mjs'
import { LIBRARY, TESTING, writeDeclarations } from './types.mjs'

if (
  process.env.npm_lifecycle_event === 'prepack' ||
  realpathSync(process.env.npm_config_local_prefix ?? root) !== root
) {
  await setup({ productOnly: true })
  writeDeclarations(root, [LIBRARY, TESTING])
  await writeCommonJs(root, [LIBRARY, TESTING])
}
