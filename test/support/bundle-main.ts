/**
 * Bundles each program of a cluster into one file, for `startCluster`. Node spends half of a process's start on finding
 * and linking hundreds of modules, and the e2e tests start more than a thousand processes.
 */
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build, type Plugin } from 'esbuild-wasm'

const SOURCE = join(import.meta.dirname, '..', '..', 'src')
/** Every compilation removes these files, because they have no source (scripts/setup.mjs). */
const BUNDLES = join(SOURCE, '..', 'bundles')
/** The launcher is the last, so if it exists, all do. */
const PROGRAMS = ['ref', 'broker', 'proxy', 'server', 'client', 'console', 'amqp', 'cluster']
/** Packages that have binaries, or that few processes load. */
const NOT_BUNDLED = ['zeromq', 'sodium-native', 'msgpackr', 'amqplib', 'prom-client']
/** Bundled CommonJS packages need `require` for Node's own modules. */
const REQUIRE = "const require = (await import('node:module')).createRequire(import.meta.url)"

/** A module finds its files where they are. Only the launcher looks for its programs among the bundles. */
const keepPlaces: Plugin = {
  name: 'keep places',
  setup(build) {
    build.onLoad({ filter: /\.js$/ }, ({ path }) => {
      if (!path.startsWith(SOURCE) || path === join(SOURCE, 'cluster', 'child.js')) return undefined
      const contents = readFileSync(path, 'utf8')
        .replaceAll('import.meta.dirname', JSON.stringify(dirname(path)))
        .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(path).href))
      return { contents }
    })
  },
}

for (const program of PROGRAMS)
  await build({
    entryPoints: [join(SOURCE, program, 'main.js')],
    outfile: join(BUNDLES, program, 'main.js'),
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: NOT_BUNDLED,
    banner: { js: REQUIRE },
    plugins: [keepPlaces],
  })
