/** Who may import whom, as the architecture says; a wrong direction fails here before it becomes a habit. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'

// Compiled, this file is dist/test/unit/imports.test.js.
const root = resolve(import.meta.dirname, import.meta.url.endsWith('.ts') ? '../..' : '../../..')
const IMPORT = /(?:^|[;\n])\s*(?:import|export)\b[^'"`;]*?\bfrom\s*['"]([^'"]+)['"]|\bimport\s*\(?\s*['"]([^'"]+)['"]/g

const SHARED = ['platform', 'protocol']
/** Compaction does no I/O, so it is a layer of its own, below the rest of `store`. */
const COMPACTION = 'store/compaction'
const STORAGE = ['store', COMPACTION, 'core']
/** The folders of src that each folder may import besides itself and `upgrade`. */
const MAY: Readonly<Record<string, readonly string[]>> = {
  upgrade: [],
  protocol: [],
  core: ['protocol'],
  services: ['protocol'],
  platform: ['protocol'],
  [COMPACTION]: ['core', 'protocol'],
  store: [...SHARED, COMPACTION, 'core'],
  broker: SHARED,
  proxy: SHARED,
  ref: [...SHARED, 'core', 'store'],
  server: [...SHARED, ...STORAGE, 'services'],
  client: SHARED,
  'http/rpc': [...SHARED, 'client'],
  http: [...SHARED, 'client', 'http/rpc'],
  console: [...SHARED, ...STORAGE, 'client', 'services', 'http', 'http/rpc'],
  amqp: [...SHARED, 'client', 'http/rpc', 'services'],
  rabbitmq: [...SHARED, 'ref', 'amqp'],
  'run/launcher': [...SHARED, 'core'],
  run: [...SHARED, 'run/launcher', 'client', 'ref', 'broker', 'proxy', 'server', 'console', 'amqp', 'rabbitmq'],
  maintenance: [...SHARED, ...STORAGE, 'services', 'server', 'ref'],
  'cli/course': SHARED,
  cli: [...SHARED, ...STORAGE, 'client', 'services', 'run', 'run/launcher', 'cli/course', 'maintenance', 'amqp'],
  // The broker's rules (broker/traffic.ts) take time and sockets as arguments, as the core does.
  sim: ['core', COMPACTION, 'protocol', 'services', 'broker'],
}
/** The packages of the folders that must stay free of input and output. */
const PACKAGES: Readonly<Record<string, readonly string[]>> = {
  upgrade: [],
  protocol: ['@msgpack/msgpack', 'msgpackr', 'node:buffer', 'node:util/types', 'node:zlib'],
  core: ['node:buffer', 'node:zlib'],
  [COMPACTION]: ['node:buffer', 'node:zlib'],
  services: ['zod', 'unhomoglyph', 'croner'],
  'http/rpc': ['zod'],
}
/** Things that make code depend on when and where it runs; the core gets all of them as arguments. */
const IMPURE =
  /\b(?:Date\.now|new Date\(\)|Math\.random|performance\.|process\.|setTimeout|setInterval|setImmediate|async |await )/

const files = ['src', 'sim'].flatMap((folder) => sourcesBelow(join(root, folder))).map((path) => relative(root, path))

function sourcesBelow(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true })
    .flatMap((entry) => {
      const path = join(folder, entry.name)
      if (entry.isDirectory()) return sourcesBelow(path)
      return /\.tsx?$/.test(entry.name) ? [path] : []
    })
    .sort()
}

const textOf = (file: string): string => readFileSync(join(root, file), 'utf8')
const importsOf = (file: string): string[] => [...textOf(file).matchAll(IMPORT)].map((match) => (match[1] ?? match[2])!)
const typesOf = (file: string): string[] =>
  [...textOf(file).matchAll(/(?:^|\n)import type [^'"`;]*? from '([^']+)'/g)].map((match) => match[1]!)
const isBelow = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`)
const targetsOf = (file: string): string[] =>
  importsOf(file)
    .filter((name) => name.startsWith('.'))
    .map((name) => join(dirname(file), name))
function unitOf(file: string): string {
  const [, top, inner] = file.split('/')
  return isBelow(file, 'sim') ? 'sim' : `${top}/${inner}` in MAY ? `${top}/${inner}` : top!
}

function assertNoCycle(edges: ReadonlyMap<string, readonly string[]>): void {
  const done = new Set<string>()
  const walk = (node: string, path: readonly string[]): void => {
    if (path.includes(node)) assert.fail([...path.slice(path.indexOf(node)), node].join(' → '))
    if (done.has(node)) return
    for (const target of edges.get(node) ?? []) walk(target, [...path, node])
    done.add(node)
  }
  for (const node of edges.keys()) walk(node, [])
}

test('the check finds source files', () => {
  assert.ok(files.length > 30)
  assert.ok(files.flatMap(importsOf).length > 100)
})

test('no file imports from a higher or a sibling layer', () => {
  const wrong = files.flatMap((file) => {
    const unit = unitOf(file)
    assert.ok(MAY[unit], `${unit} is not in the table of allowed imports`)
    const isAllowed = (name: string): boolean => {
      if (!name.startsWith('.')) return PACKAGES[unit]?.includes(name) ?? true
      const target = unitOf(join(dirname(file), name))
      // Types cost nothing at run time, so the library may use those of the services.
      if (unit === 'client' && target === 'services') return typesOf(file).includes(name)
      // The listener's users log in to the console and the broker, and all must read their permissions alike.
      if ((isBelow(file, 'src/console/users') || isBelow(file, 'src/server/accounts/users')) && target === 'amqp')
        return true
      // These run whole processes, whose timers and sockets `sim/virtual` replaces.
      if (isBelow(file, 'sim/amqp') || isBelow(file, 'sim/virtual') || isBelow(file, 'sim/year')) return true
      // These work on real folders.
      if (isBelow(file, 'sim/salvage')) return true
      return target === unit || target === 'upgrade' || MAY[unit]!.includes(target)
    }
    return importsOf(file).flatMap((name) => (isAllowed(name) ? [] : `${file} imports ${name}`))
  })
  assert.deepEqual(wrong, [])
})

test('no folders of src import each other in a cycle, at any depth', () => {
  const edges = new Map<string, string[]>()
  for (const file of files.filter((one) => isBelow(one, 'src')))
    for (const target of targetsOf(file)) {
      const [from, to] = [dirname(file).split('/'), dirname(target).split('/')]
      const depth = from.findIndex((name, index) => name !== to[index])
      // A folder and its own subfolders may import each other, because the folder both defines and wires them.
      if (depth === -1 || depth >= to.length) continue
      const [importer, imported] = [from, to].map((path) => path.slice(0, depth + 1).join('/')) as [string, string]
      edges.set(importer, [...(edges.get(importer) ?? []), imported])
    }
  assert.ok(edges.get('src/core/views')?.includes('src/core/writes'))
  assertNoCycle(edges)
})

test('a module of services imports only the modules that it builds on', () => {
  const buildsOn: Readonly<Record<string, readonly string[]>> = {
    channels: ['accounts'],
    course: ['accounts', 'channels'],
    upgrade: ['queues'],
  }
  const moduleOf = (file: string): string | undefined => /^src\/services\/([^/]+)\//.exec(file)?.[1]
  const wrong = files.flatMap((file) => {
    const importer = moduleOf(file)
    if (importer === undefined) return []
    const allowed = [undefined, importer, ...(buildsOn[importer] ?? [])]
    return targetsOf(file).flatMap((target) => (allowed.includes(moduleOf(target)) ? [] : `${file} imports ${target}`))
  })
  assert.deepEqual(wrong, [])
})

test('only the lists of modules and the entry points import the course', () => {
  const isOfCourse = (file: string): boolean => file.split('/').includes('course')
  const importers = files.filter(
    (file) => isBelow(file, 'src') && !isOfCourse(file) && targetsOf(file).some(isOfCourse),
  )
  assert.deepEqual(importers, [
    'src/amqp/services/index.ts',
    'src/cli/program.ts',
    'src/client/main.ts',
    'src/console/page/main.tsx',
    'src/console/serve.ts',
    // These four list each module's erasure, services, logs and fields of the snapshot.
    'src/services/forget.ts',
    'src/services/index.ts',
    'src/services/logs.ts',
    'src/services/snapshot.ts',
  ])
})

test('the heart of the queues reaches its features only through their entries and the hooks', () => {
  const folders = ['src/services/queues', 'src/server/queues']
  const features = ['keys', 'reports', 'waits', 'steps', 'schedules', 'uploads', 'listeners', 'workflows', 'conversion']
  const isOfFeature = (path: string): boolean =>
    folders.some((heart) => features.some((feature) => isBelow(path, `${heart}/${feature}`)))
  const mayImport = (file: string, target: string): boolean =>
    /queues\/(job-|feed-|request-)?hooks\.ts$/.test(file) ||
    (file.endsWith('queues/features.ts') && target.endsWith('/index.ts'))
  // Types cost nothing at run time, and the type of a queue has to name the state of each feature.
  const valuesOf = (file: string): string[] =>
    [...textOf(file).matchAll(/^(?:import|export) (?!type )[^'"`;]*? from '(\.[^']+)'/gm)].map(([, name]) =>
      join(dirname(file), name!),
    )
  const heart = files.filter((file) => folders.some((folder) => isBelow(file, folder)) && !isOfFeature(file))
  const wrong = heart.flatMap((file) =>
    valuesOf(file).flatMap((target) =>
      isOfFeature(target) && !mayImport(file, target) ? `${file} imports ${target}` : [],
    ),
  )
  assert.deepEqual(wrong, [])
  const listed = valuesOf('src/services/queues/features.ts').map((entry) => entry.split('/').at(-2))
  assert.deepEqual(listed.sort(), features.toSorted(), 'this test knows all features')
})

test('the table of allowed imports has no cycle', () => assertNoCycle(new Map(Object.entries(MAY))))

test('no file is part of an import cycle, even through types', () => {
  assertNoCycle(new Map(files.map((file) => [file, targetsOf(file)])))
})

test('the page and the display folder import only types from other folders, whose code a browser cannot load', () => {
  const display = 'src/protocol/display'
  const loadsCodeBeyond = (folder: string, loadable: readonly string[]): string[] =>
    files
      .filter((file) => isBelow(file, folder))
      .flatMap((file) =>
        importsOf(file)
          .filter((name) => name.startsWith('.') && !typesOf(file).includes(name))
          .filter((name) => !loadable.some((target) => isBelow(join(dirname(file), name), target)))
          .map((name) => `${file} imports ${name}`),
      )
  assert.deepEqual(loadsCodeBeyond('src/console/page', ['src/console/page', display]), [])
  assert.deepEqual(loadsCodeBeyond(display, [display]), [])
})

test("a node's console loads neither the services nor the gateway's libraries before its first visitor", () => {
  const loaded = new Set(['src/run/node/console-thread.ts'])
  for (const file of loaded)
    for (const [, name] of file.startsWith('src/') ? textOf(file).matchAll(/^import (?!type)[^']*'([^']+)'/gm) : [])
      loaded.add(name!.startsWith('.') ? join(dirname(file), name!) : name!)
  const found = ['src/client/client.ts', 'src/services/index.ts', 'fastify', 'zod'].filter((name) => loaded.has(name))
  assert.deepEqual(found, ['src/client/client.ts'])
})

test('relative imports name the source file', () => {
  const wrong = files.flatMap((file) =>
    importsOf(file)
      .filter((name) => name.startsWith('.') && !/\.tsx?$/.test(name))
      .map((name) => `${file} imports ${name}`),
  )
  assert.deepEqual(wrong, [])
})

test('no object literal is spread where it is written', () => {
  // `{ ...{ a, b }, c }` is `{ a, b, c }`, except that the compiler no longer reports misspelt fields.
  const all = ['src', 'sim', 'chaos', 'fuzz', 'bench', 'test'].flatMap((folder) => sourcesBelow(join(root, folder)))
  const wrong = all.filter((path) => /\.\.\.\{/.test(readFileSync(path, 'utf8').replace(/\/\/.*$/gm, '')))
  assert.deepEqual(wrong, [])
})

test('sockets are made in one place', () => {
  const wrong = files.filter(
    (file) => importsOf(file).includes('zeromq') && !file.startsWith('src/platform/net/libzmq/'),
  )
  const typesOnly = (file: string): boolean => /import type [^\n]* from 'zeromq'/.test(textOf(file))
  assert.deepEqual(
    wrong.filter((file) => !typesOnly(file)),
    [],
  )
})

test('the core and compaction use no clock, randomness, promises or environment', () => {
  const wrong = files
    .filter((file) => isBelow(file, 'src/core') || isBelow(file, 'src/store/compaction'))
    .flatMap((file) => {
      const code = textOf(file).replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '')
      const match = IMPURE.exec(code)
      return match === null ? [] : [`${file}: ${match[0]}`]
    })
  assert.deepEqual(wrong, [])
})
