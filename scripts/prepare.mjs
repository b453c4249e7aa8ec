/**
 * Builds the package when another project installs it from git or from a folder; for those, npm does not run `prepack`.
 * npm also runs this script for `npm ci` and `npx compasso` in the checkout itself, where it does nothing.
 */
import { realpathSync } from 'node:fs'
import { root } from './setup.mjs'

if (realpathSync(process.env.npm_config_local_prefix ?? root) !== root) await import('./prepack.mjs')
