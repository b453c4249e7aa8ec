/** The indexes of exchanges find what trying every binding would, in a number of steps that does not grow with them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Binding } from '../../../src/amqp/listener/routing/exchange.ts'
import { BUILT_IN, Exchanges } from '../../../src/amqp/listener/routing/exchanges.ts'
import { type Destination, Trie } from '../../../src/amqp/listener/routing/trie.ts'
import { propertiesOf } from '../../../src/amqp/listener/wire/from-json.ts'
import type { Arguments } from '../../../src/amqp/listener/wire/methods.ts'

const bindingOf = (source: string, destination: string, key: string, given: Arguments = {}): Binding => ({
  source,
  to: 'queue',
  destination,
  key,
  arguments: JSON.stringify(given),
  ...(destination !== 'old' && { exact: true }),
})

function route(exchanges: Exchanges, exchange: string, keys: string[], headers: Arguments = {}): string[] {
  const message = { exchange, routingKey: keys[0]!, properties: propertiesOf({ headers }), raw: null!, body: null! }
  return [...exchanges.route(message, keys)].sort()
}

function matchesTopic([first, ...rest]: string[], words: string[]): boolean {
  if (first === undefined) return words.length === 0
  if (first === '#' && matchesTopic(rest, words)) return true
  const fits = words.length > 0 && ['#', '*', words[0]].includes(first)
  return fits && matchesTopic(first === '#' ? [first, ...rest] : rest, words.slice(1))
}

const wordsOf = (key: string): string[] => (key === '' ? [] : key.split('.'))
const MODELS: Record<string, (binding: Binding, keys: string[], headers: Arguments) => boolean> = {
  fanout: () => true,
  direct: ({ key }, keys) => keys.includes(key),
  topic: ({ key }, keys) => keys.some((one) => matchesTopic(wordsOf(key), wordsOf(one))),
  headers(binding, _, headers) {
    const { 'x-match': how = 'all', ...wanted } = JSON.parse(binding.arguments)
    const hits = Object.keys(wanted)
      .filter((name) => how.endsWith('-with-x') || !name.startsWith('x-'))
      .map((name) => name in headers && (wanted[name] === null || wanted[name] === headers[name]))
    return how.startsWith('all') ? !hits.includes(false) : hits.includes(true)
  },
}

const anyKey = fc.array(fc.constantFrom('a', 'ab', '', '*', '#'), { maxLength: 5 }).map((words) => words.join('.'))
const anyTable = fc.dictionary(fc.constantFrom('a', 'é', 'a.b', 'x-a'), fc.constantFrom(1, '1', null), {
  maxKeys: 4,
  noNullPrototype: true,
})
const anyStep = fc.record({
  queue: fc.constantFrom('p', 'q', 'r', 's', 't', 'old'),
  key: anyKey,
  given: anyTable,
  how: fc.constantFrom(undefined, 'all', 'any', 'all-with-x', 'any-with-x'),
  removed: fc.nat(20),
  keys: fc.array(anyKey, { minLength: 1, maxLength: 2 }),
  headers: anyTable,
})

for (const [type, matches] of Object.entries(MODELS))
  test(`a ${type} exchange routes as its definition says, while bindings come and go`, async () => {
    const property = fc.property(fc.array(anyStep, { maxLength: 40, size: 'max' }), (steps) => {
      const [exchanges, bound] = [new Exchanges(), [] as Binding[]]
      exchanges.add('x', { ...BUILT_IN, type, alternate: 'amq.fanout' })
      exchanges.bind(bindingOf('amq.fanout', 'unrouted', ''))
      for (const { queue, key, given, how, removed, keys, headers } of steps) {
        const binding = bindingOf('x', queue, key, { ...given, 'x-match': how })
        if (exchanges.bind(binding)) bound.push(binding)
        for (const one of bound.splice(removed, 1)) exchanges.unbind({ ...one })
        const queues = new Set(bound.filter((one) => matches(one, keys, headers)).map((one) => one.destination))
        assert.deepEqual(route(exchanges, 'x', keys, headers), queues.size > 0 ? [...queues].sort() : ['unrouted'])
      }
    })
    await fc.assert(property, { numRuns: 100 })
  })

test('a path takes at most two nodes, and its removal leaves the nodes of a trie that never had it', async () => {
  const queue: Destination = { to: 'queue', name: 'q', bindings: 0 }
  const anyPaths = fc.array(fc.array(fc.constantFrom('a', 'ab', '')))
  const property = fc.property(anyPaths, anyPaths, (kept, removed) => {
    const [trie, fresh] = [new Trie(), new Trie()]
    for (const path of [...removed, ...kept]) trie.add(path, queue)
    for (const path of removed) trie.remove(path, queue)
    for (const path of kept) fresh.add(path, queue)
    assert.deepEqual([trie.countNodes(), trie.isEmpty], [fresh.countNodes(), kept.length === 0])
    assert.ok(trie.countNodes() <= 2 * kept.length)
  })
  await fc.assert(property)
})

const bits = (n: number, words: string): string => Array.from({ length: 12 }, (_, at) => words[(n >> at) & 1]).join('.')
const CROWDS: Record<string, [(n: number) => Binding, key: string, queues: string[]]> = {
  'patterns that differ in a word': [(n) => bindingOf('amq.topic', `${n}`, `device.${n}.#`), 'device.7.a', ['7']],
  'patterns that begin with #': [(n) => bindingOf('amq.topic', `${n}`, `#.${n}.#`), 'a.7.b', ['7']],
  'patterns with many #': [
    (n) => bindingOf('amq.topic', `${n}`, `${'#.a.'.repeat(20)}${n}`),
    `${'a.'.repeat(120)}7`,
    ['7'],
  ],
  'patterns that match until their last word': [
    (n) => bindingOf('amq.topic', `${n}`, `${bits(n, '*a')}.${n}.#`),
    `${bits(0, 'a')}.7`,
    ['7'],
  ],
  'runs of wildcards': [(n) => bindingOf('amq.topic', `${n}`, `${bits(n, '*#')}.z.a`), bits(0, 'a'), []],
  'matching patterns of one queue': [(n) => bindingOf('amq.topic', 'q', bits(n, '*a')), bits(0, 'a'), ['q']],
  'keys of one queue on a fanout': [(n) => bindingOf('amq.fanout', 'q', `${n}`), '', ['other', 'q']],
  'arguments of one queue and key': [(n) => bindingOf('amq.direct', 'q', 'k', { n }), 'k', ['q']],
  'headers that share pairs': [(n) => bindingOf('amq.match', `${n}`, '', { a: 1, n, z: null }), '', ['7']],
  'headers of which any counts': [(n) => bindingOf('amq.match', `${n}`, '', { 'x-match': 'any', a: 2, n }), '', ['7']],
  'matching headers of one queue': [(n) => bindingOf('amq.match', 'q', '', { 'x-match': 'any', a: 1, n }), '', ['q']],
}

for (const [what, [make, key, queues]] of Object.entries(CROWDS))
  test(`routing takes few steps with thousands of ${what}`, () => {
    const [exchanges, { source }] = [new Exchanges(), make(0)]
    exchanges.bind(bindingOf(source, 'other', 'other.#', { other: 1 }))
    for (let n = 0; n < 4096; n++) exchanges.bind(make(n))
    assert.deepEqual(route(exchanges, source, [key], { a: 1, n: 7, z: 1 }), queues)
    assert.ok(exchanges.steps > 0 && exchanges.steps < 200, `${exchanges.steps} steps`)
  })
