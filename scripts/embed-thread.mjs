/**
 * Bundles the library's thread (src/client/queues/renewer/thread.ts) into the text that `source.js` beside it exports.
 * This is the last step of each compilation, also in the Dockerfile, so it imports no other script.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { build } from 'esbuild'

const root = join(import.meta.dirname, '..')
const folder = join(root, 'dist', 'src', 'client', 'queues', 'renewer')

const { outputFiles, metafile } = await build({
  absWorkingDir: root,
  entryPoints: [join(folder, 'thread.js')],
  bundle: true,
  minify: true,
  platform: 'node',
  target: 'es2024',
  format: 'cjs',
  external: ['msgpackr-extract'],
  // The thread has no file of its own, so it looks for native packages where the library does.
  banner: { js: "const libraryLocation = require('node:worker_threads').workerData.location;" },
  define: { 'import.meta.url': 'libraryLocation' },
  metafile: true,
  write: false,
})

const packages = new Set(
  Object.keys(metafile.inputs).map((path) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0]),
)
const licences = [...packages]
  .filter((path) => path !== undefined)
  .map((path) => `/*! The text below contains ${path}:\n${readFileSync(join(root, path, 'LICENSE'), 'utf8')}*/\n`)
writeFileSync(
  join(folder, 'source.js'),
  `${licences.join('')}export const THREAD_SOURCE = ${JSON.stringify(outputFiles[0].text)}\n`,
)
