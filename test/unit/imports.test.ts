/** Who may import whom, as the architecture says; a wrong direction fails here before it becomes a habit. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'

// Compiled, this file is dist/test/unit/imports.test.js.
const root = resolve(import.meta.dirname, import.meta.url.endsWith('.ts') ? '../..' : '../../..')
const IMPORT = /(?:^|[;\n])\s*(?:import|export)\b[^'"`;]*?\bfrom\s*['"]([^'"]+)['"]|\bimport\s*\(?\s*['"]([^'"]+)['"]/g

/** What each folder may import besides itself; `node:` and packages are named where they are limited. */
const MAY: Readonly<Record<string, { folders: readonly string[]; packages: 'any' | readonly string[] }>> = {
  'src/protocol': { folders: [], packages: ['@msgpack/msgpack', 'msgpackr'] },
  'src/core': { folders: ['src/protocol'], packages: ['node:buffer', 'node:zlib'] },
  'src/platform': { folders: ['src/core', 'src/protocol'], packages: 'any' },
  'src/broker': { folders: ['src/platform', 'src/core', 'src/protocol'], packages: 'any' },
  'src/proxy': { folders: ['src/platform', 'src/core', 'src/protocol'], packages: 'any' },
  'src/ref': { folders: ['src/platform', 'src/core', 'src/protocol'], packages: 'any' },
  'src/server': { folders: ['src/platform', 'src/core', 'src/protocol', 'src/services'], packages: 'any' },
  'src/client': { folders: ['src/platform', 'src/core', 'src/protocol'], packages: 'any' },
  'src/rpc': { folders: ['src/protocol', 'src/client'], packages: ['zod'] },
  // The services are pure: what they take and answer, and their schemas.
  'src/console': {
    folders: ['src/platform', 'src/core', 'src/protocol', 'src/client', 'src/rpc', 'src/services'],
    packages: 'any',
  },
  'src/amqp': {
    folders: ['src/platform', 'src/protocol', 'src/client', 'src/rpc', 'src/services'],
    packages: 'any',
  },
  'src/cluster': { folders: ['src/platform', 'src/core', 'src/protocol', 'src/client'], packages: 'any' },
  // The services (pure, no I/O) tell the command line their fields and what they take, before anything is sent.
  'src/cli': {
    folders: ['src/cluster', 'src/platform', 'src/core', 'src/protocol', 'src/client', 'src/services'],
    packages: 'any',
  },
  // The broker's rules (broker/traffic.ts) take time and sockets as arguments, as the core does.
  sim: { folders: ['src/core', 'src/protocol', 'src/services', 'src/broker'], packages: 'any' },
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
/** Types cost nothing at run time: those of the services may be imported by clients and what is built on them. */
const typesOf = (file: string): string[] =>
  [...textOf(file).matchAll(/(?:^|\n)import type [^'"`;]*? from '([^']+)'/g)].map((match) => match[1]!)
const TYPES_MAY: Readonly<Record<string, string>> = {
  'src/client': 'src/services',
}
const isBelow = (path: string, folder: string): boolean => path === folder || path.startsWith(`${folder}/`)

/** A folder of services depends on the protocol, itself, and what all services share, not on another one. */
function unitOf(file: string): string {
  const service = /^src\/server\/services\/[^/]+(?=\/)/.exec(file)
  if (service !== null) return service[0]
  if (isBelow(file, 'src/services')) return 'src/services'
  return isBelow(file, 'sim') ? 'sim' : file.split('/').slice(0, 2).join('/')
}

function mayImport(unit: string): { folders: readonly string[]; packages: 'any' | readonly string[] } {
  // The services' own folder only gathers them.
  if (isBelow(unit, 'src/services')) return { folders: ['src/protocol'], packages: 'any' }
  const rule = MAY[unit]
  assert.ok(rule, `${unit} is not in the table of who may import whom`)
  return rule
}

test('the check finds source files', () => {
  assert.ok(files.length > 30)
  assert.ok(files.flatMap(importsOf).length > 100)
})

test('no file imports from a higher or a sibling layer', () => {
  const wrong: string[] = []
  for (const file of files) {
    const unit = unitOf(file)
    const { folders, packages } = mayImport(unit)
    const types = new Set(typesOf(file))
    for (const name of importsOf(file)) {
      if (name.startsWith('.')) {
        const target = join(dirname(file), name)
        const typesFrom = TYPES_MAY[unit]
        if (typesFrom !== undefined && types.has(name) && isBelow(target, typesFrom)) continue
        const shared = isBelow(unit, 'src/services') && dirname(target) === 'src/services'
        if (!shared && ![unit, ...folders].some((folder) => isBelow(target, folder)))
          wrong.push(`${file} imports ${target}`)
      } else if (packages !== 'any' && !packages.includes(name)) wrong.push(`${file} imports ${name}`)
      else if (isBelow(unit, 'src/services') && name.startsWith('node:')) wrong.push(`${file} imports ${name}`)
    }
  }
  assert.deepEqual(wrong, [])
})

test('no file is part of an import cycle, even through types', () => {
  const targets = new Map(
    files.map((file) => [
      file,
      importsOf(file)
        .filter((name) => name.startsWith('.'))
        .map((name) => join(dirname(file), name)),
    ]),
  )
  const done = new Set<string>()
  const walk = (file: string, path: readonly string[]): void => {
    if (path.includes(file)) assert.fail([...path.slice(path.indexOf(file)), file].join(' → '))
    if (done.has(file)) return
    for (const target of targets.get(file) ?? []) walk(target, [...path, file])
    done.add(file)
  }
  for (const file of files) walk(file, [])
})

test('the page imports only types from other folders, because a browser cannot load their code', () => {
  const page = 'src/console/page'
  const wrong = files
    .filter((file) => isBelow(file, page))
    .flatMap((file) =>
      importsOf(file)
        .filter(
          (name) => name.startsWith('.') && !isBelow(join(dirname(file), name), page) && !typesOf(file).includes(name),
        )
        .map((name) => `${file} imports ${name}`),
    )
  assert.deepEqual(wrong, [])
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

test('the core uses no clock, randomness, promises or environment', () => {
  const wrong = files
    .filter((file) => isBelow(file, 'src/core'))
    .flatMap((file) => {
      const code = textOf(file).replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '')
      const match = IMPURE.exec(code)
      return match === null ? [] : [`${file}: ${match[0]}`]
    })
  assert.deepEqual(wrong, [])
})
