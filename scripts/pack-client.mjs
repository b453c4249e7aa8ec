/**
 * Makes the package `compasso-client`: the library without the cluster. It copies what the library reaches into a
 * temporary folder, and runs `npm pack` on that with its own arguments:
 *   npm run pack:client -- --pack-destination DIR
 */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { writeCommonJs } from './commonjs.mjs'
import { packedReadme } from './readme.mjs'
import { npmCommand, root, setup } from './setup.mjs'
import { copyLibrary, LIBRARY, writeDeclarations } from './types.mjs'

/**
 * The library loads these only for `subscribe` and `key` (src/platform/base/native.ts), and they are large. They have
 * ranges, because npm refuses to install a package beside another version of its peer, even of an optional one.
 */
const OPTIONAL_PEERS = { 'sodium-native': '^5.0.1', zeromq: '^6.4.1' }
/** The oldest Node that is still maintained. sodium-native needs Node-API 10, which came with 22.14. */
const CLIENT_NODE = '^22.14 || >=24'

await setup({ productOnly: true })
const folder = mkdtempSync(join(tmpdir(), 'compasso-client-'))
process.once('exit', () => rmSync(folder, { recursive: true, force: true }))

const imports = [...copyLibrary(join(root, 'dist'), join(folder, 'dist'), '.js'), ...writeDeclarations(folder)]
writeFileSync(join(folder, 'package.json'), `${JSON.stringify(manifestFor(imports), null, 2)}\n`)
await writeCommonJs(folder, [LIBRARY])
cpSync(join(root, 'LICENSE'), join(folder, 'LICENSE'))
writeFileSync(join(folder, 'README.md'), packedReadme('clients/node'))

// npm runs a script in the checkout, but the paths in the arguments are relative to the caller's folder.
const cwd = process.env.npm_lifecycle_event === 'pack:client' ? process.env.INIT_CWD : undefined
const [command, ...first] = npmCommand()
const done = spawnSync(command, [...first, 'pack', folder, ...process.argv.slice(2)], { cwd, stdio: 'inherit' })
if (done.error !== undefined) throw done.error
process.exitCode = done.status ?? 1

/**
 * Derives the client's package.json from that of the cluster.
 * @param {string[]} imports what the client's files import, such as `zod/v4/core`
 * @returns {Record<string, unknown>}
 */
function manifestFor(imports) {
  const cluster = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const { version, license, type, main, types, exports, dependencies } = cluster
  const imported = Object.keys(dependencies).filter((name) => imports.some((path) => `${path}/`.startsWith(`${name}/`)))
  return {
    name: 'compasso-client',
    version,
    description: 'A replicated job queue and message broker that keeps your work when a machine dies: the Node client.',
    license,
    type,
    engines: { node: CLIENT_NODE },
    main,
    types,
    exports: { '.': exports['.'], './package.json': exports['./package.json'] },
    dependencies: Object.fromEntries(imported.map((name) => [name, dependencies[name]])),
    peerDependencies: OPTIONAL_PEERS,
    peerDependenciesMeta: Object.fromEntries(Object.keys(OPTIONAL_PEERS).map((name) => [name, { optional: true }])),
  }
}
