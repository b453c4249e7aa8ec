/**
 * Bundles each program into one script, for `programOf` (paths.ts), and stores V8's compiled code beside it.
 * Node spends most of a process's start on finding, linking and compiling hundreds of modules, and the e2e tests start
 * more than a thousand processes.
 */

import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild'
import { programFolderOf } from '../../../src/platform/process/programs.ts'
import { compasso } from '../clients/command.ts'
import { startCluster } from '../cluster/cluster.ts'

const SOURCE = join(import.meta.dirname, '..', '..', '..', 'src')
/** Every compilation removes the scripts, because they have no source (scripts/setup.mjs). */
const BUNDLES = join(SOURCE, '..', 'bundles')
const PROGRAMS = [
  'ref',
  'broker',
  'proxy',
  'server',
  'client',
  'console',
  'amqp',
  'listener',
  'cluster',
  'testing',
  'cli',
]
/** Packages that have binaries, or that few processes load. */
const NOT_BUNDLED = ['zeromq', 'sodium-native', 'msgpackr', 'amqplib', 'jsonc-parser', 'smol-toml']
const RUNNER = join(import.meta.dirname, '..', 'cluster', 'bundle.js')
const FOLDERS = PROGRAMS.map(programFolderOf)

/** V8 stores compiled code only for a script, which has neither `import` nor `import.meta`. */
const asScript: Plugin = {
  name: 'as script',
  setup(build) {
    build.onResolve({ filter: new RegExp(`^(node:.*|${NOT_BUNDLED.join('|')})$|^[a-z_]+$`) }, ({ path, kind }) => {
      if (!isBuiltin(path) && !NOT_BUNDLED.includes(path)) return undefined
      return kind === 'require-call' ? { path, external: true } : { path, namespace: 'required' }
    })
    build.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
      contents: `module.exports = require(${JSON.stringify(path)})`,
    }))
    build.onLoad({ filter: /\.js$/ }, ({ path }) => {
      if (!path.startsWith(SOURCE)) return undefined
      // A module finds its files where they are. Only the launcher looks for its programs among the bundles.
      const place = path === join(SOURCE, 'run/launcher/launch.js') ? join(BUNDLES, 'run/launcher/main.js') : path
      const contents = readFileSync(path, 'utf8')
        .replaceAll('import.meta.dirname', JSON.stringify(dirname(place)))
        .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(place).href))
        // A method may have the name `import` too.
        .replaceAll(/(?<![.\w])import\((?!['"]|[\w, =]*\) \{)/g, 'host.load(')
      return { contents }
    })
  },
}

rmSync(BUNDLES, { recursive: true, force: true })
await build({
  entryPoints: Object.fromEntries(FOLDERS.map((folder) => [`${folder}/script`, join(SOURCE, folder, 'main.js')])),
  outdir: BUNDLES,
  bundle: true,
  platform: 'node',
  format: 'esm',
  banner: { js: '(async (require, host) => { "use strict";' },
  footer: { js: '})' },
  plugins: [asScript],
})
for (const folder of FOLDERS.map((one) => join(BUNDLES, one))) {
  const main = `import { runBundle } from '${relative(folder, RUNNER)}'\nawait runBundle(import.meta.dirname)\n`
  writeFileSync(join(folder, 'main.js'), main)
}

// V8 compiles a function when it is first called, so a real cluster makes the code.
process.env.NODE_TEST_CONTEXT = 'bundling'
const cluster = await startCluster({ servers: 1, bots: 1, env: { KEEP_COMPILED: '1', AMQP_PORT: '5672' } })
try {
  await cluster.ready
  await compasso(['channels'], { PORT_OFFSET: String(cluster.portOffset), KEEP_COMPILED: '1' })
} finally {
  await cluster.stop()
}
