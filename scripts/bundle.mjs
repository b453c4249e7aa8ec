/**
 * Makes the two bundles of the product. This follows each compilation, also in the Dockerfile, so it
 * imports no other script.
 */
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { build } from 'esbuild'
import { BUNDLE, MODULAR_COMMANDS, runBundle } from '../dist/src/cli/bundle.js'
import { compileScript, storeCode } from '../dist/src/platform/process/script.js'

const root = join(import.meta.dirname, '..')
const source = join(root, 'dist', 'src')

/** @returns the bundle's code, and comments with the licences of the packages in it */
async function bundle(entry, options) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: [join(source, entry)],
    bundle: true,
    platform: 'node',
    format: 'cjs',
    metafile: true,
    write: false,
    ...options,
  })
  const packages = new Set(
    Object.keys(metafile.inputs).map((path) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0]),
  )
  const licences = [...packages]
    .filter((path) => path !== undefined)
    .map((path) => `/*! The text below contains ${path}:\n${readFileSync(join(root, path, 'LICENSE'), 'utf8')}*/\n`)
  return { code: outputFiles[0].text, licences: licences.join('') }
}

/** The library's thread (src/client/queues/renewer/thread.ts) becomes the text that `source.js` beside it exports. */
async function bundleThread() {
  const { code, licences } = await bundle('client/queues/renewer/thread.js', {
    minify: true,
    target: 'es2024',
    external: ['msgpackr-extract'],
    // The thread has no file of its own, so it looks for native packages where the library does.
    banner: { js: "const libraryLocation = require('node:worker_threads').workerData.location;" },
    define: { 'import.meta.url': 'libraryLocation' },
  })
  const text = `${licences}export const THREAD_SOURCE = ${JSON.stringify(code)}\n`
  writeFileSync(join(source, 'client/queues/renewer/source.js'), text)
}

/** Nearly every command needs these packages. The others are loaded by the few commands that use them. */
const COMMON_PACKAGES = /^(commander|dotenv|msgpackr|@msgpack\/msgpack)(\/|$)/

/** An esbuild plug-in, which chooses what is in the commands' bundle. */
function prepareCommands({ onResolve, onLoad }) {
  const leftOut = Object.values(MODULAR_COMMANDS).flatMap((paths) => paths.map((path) => join(source, path)))
  onResolve({ filter: /^[^./]/, namespace: 'file' }, ({ path, kind }) =>
    kind === 'entry-point' || COMMON_PACKAGES.test(path) ? undefined : { path, external: true },
  )
  onResolve({ filter: /^\./ }, ({ path, kind, resolveDir }) => {
    if (kind !== 'dynamic-import' || !leftOut.includes(join(resolveDir, path))) return undefined
    return { path: `./${relative(join(source, 'cli'), join(resolveDir, path))}`, external: true }
  })
  // Each module still finds its files from where it is.
  onLoad({ filter: /\.js$/ }, ({ path }) => {
    if (!path.startsWith(source)) return undefined
    const place = JSON.stringify(relative(source, path).replaceAll('\\', '/'))
    return { contents: readFileSync(path, 'utf8').replaceAll(/import\.meta(?=\.)/g, `metaOfModule(${place})`) }
  })
}

/** See src/cli/bundle.ts. */
async function bundleCommands() {
  const { code, licences } = await bundle('cli/entries.js', {
    // Loading its native part takes longer than decoding a command's replies.
    alias: { msgpackr: 'msgpackr/unpack' },
    supported: { 'dynamic-import': false },
    plugins: [{ name: 'commands', setup: prepareCommands }],
  })
  const folder = join(source, 'cli')
  for (const name of readdirSync(folder)) if (name.endsWith('.v8')) rmSync(join(folder, name))
  writeFileSync(BUNDLE, `${licences}((module, require, metaOfModule) => {\n${code}})\n`)
  // V8 compiles a function at its first call. Code for all functions would take longer to read than it saves.
  const script = compileScript(BUNDLE)
  await runBundle(script).warmUp()
  storeCode(BUNDLE, script)
}

await bundleThread()
await bundleCommands()
