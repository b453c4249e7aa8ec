/** Reading a definitions file, and `compasso amqp check`. */
import assert from 'node:assert/strict'
import { truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { warnOfGuest } from '../../../src/amqp/listener/access/logins.ts'
import { readPattern } from '../../../src/amqp/listener/access/patterns.ts'
import { hasPassword } from '../../../src/amqp/listener/access/users.ts'
import { noteDefaultUser } from '../../../src/amqp/listener/definitions/default-user.ts'
import { readDefinitionsFile } from '../../../src/amqp/listener/definitions/file.ts'
import { parseDefinitions } from '../../../src/amqp/listener/definitions/parse.ts'
import { judgeListeners } from '../../../src/cli/commands/doctor/listeners.ts'
import { compasso } from '../../support/clients/command.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const vhost = '/'
const policy = (definition: object) => ({ policies: [{ vhost, name: 'p', pattern: '', definition }] })
const queue = (fields: object) => ({ queues: [{ vhost, name: 'q', ...fields }] })
const user = (fields: object) => ({ users: [{ name: 'u', ...fields }] })
const binding = (source: string, more = {}) => ({
  bindings: [{ vhost, source, destination: 'q', destination_type: 'queue', ...more }],
})

test('each of the three hashes takes its password and no other', () => {
  const hashes = {
    md5: 'kI3GChNpte2FApYFXScl+0dIluk=',
    sha256: 'kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR',
    sha512: 'kI3GChuNuIYf8lRbCCxZjgjKwsY19ns6+uFO0zcXRBGA/XGJPYD8OWMy7EB8TaOmAzjP2azv84GbINYwX2cDWb4DHnc=',
  }
  for (const [name, password_hash] of Object.entries(hashes))
    for (const hashing_algorithm of [`rabbit_password_hashing_${name}`, null]) {
      const defined = parseDefinitions(user({ password_hash, hashing_algorithm })).users.get('u')!
      assert.deepEqual(
        ['test12', 'test1', '', password_hash].filter((one) => hasPassword(defined, one)),
        ['test12'],
      )
    }
})

test('whatever would not be honoured is a problem that names it', () => {
  const cases: [object, RegExp][] = [
    [queue({ type: 'stream' }), /^queues\[0\] \(vhost "\/", name "q"\): x-queue-type/],
    [queue({ arguments: { 'x-max-age': '1D', 'x-queue-type': 'stream' } }), /"stream"/],
    [queue({ vhost: 'other' }), /virtual host is not among/],
    [queue({ durable: 'yes' }), /durable: .*boolean/],
    [queue({ argument: { a: 1 } }), /did you mean "arguments"/],
    [{ queues: [{ name: 'q' }, { name: 'q' }, { vhost, name: 'q', durable: false }] }, /^queues\[2\].*earlier entry/],
    [{ topic_permission: [1] }, /did you mean "topic_permissions"/],
    [{ users: { u: 1 } }, /must be a list/],
    [user({ password_hash: 'secret' }), /not a salted sha256 hash/],
    [user({ password: 'secret', limits: { 'max-connections': 1 } }), /no limits/],
    [{ permissions: [{ user: 'u', vhost, configure: '', write: '', read: '' }] }, /user is not among/],
    [policy({ 'max-length-bytes': 1, 'federation-upstream-set': 'all' }), /max-length-bytes.*federation/],
    [policy({ 'message-ttl': '5' }), /message-ttl.*whole number/],
    [{ parameters: [{ vhost, component: 'shovel', name: 's', value: 'secret' }] }, /support "shovel"/],
    [{ parameters: [{ vhost, component: 'operator_policy', name: 'o', value: {} }] }, /value: pattern: /],
    [{ exchanges: [{ name: 'x', type: 'x-random' }] }, /x-random/],
    [binding('amq.rabbitmq.trace'), /does not have that exchange/],
    [binding('amq.match', { arguments: { 'x-match': 'some' } }), /x-match must be/],
    [{ vhosts: Array.from({ length: 1000 }, (_, at) => ({ name: `${at}` })) }, /1001 virtual hosts/],
    [
      {
        queues: Array.from({ length: 10_000 }, (_, at) => ({ name: `${at}` })),
        exchanges: [{ name: 'x', type: 'x-delayed-message', arguments: { 'x-delayed-type': 'topic' } }],
      },
      /10001 replicated queues/,
    ],
  ]
  for (const [file, expected] of cases) {
    const said = parseDefinitions({ ...file }).problems.join()
    assert.match(said, expected)
    assert.doesNotMatch(said, /secret/)
  }
})

test('whatever has no effect is a note', () => {
  const cases: [object, RegExp][] = [
    [policy({ 'ha-mode': 'all' }), /"ha-mode" has no effect/],
    [queue({ arguments: { 'x-queue-mode': 'lazy', owner: 1 }, comment: 'c' }), /comment.*x-queue-mode.*owner/],
    [queue({ vhost: undefined, arguments: [] }), /without "vhost" belong to "\/"/],
    [
      policy({ 'max-age': '1D', 'max-length-bytes': 1 }),
      /classic queues skip.*quorum queues skip.*bytes" has no effect/,
    ],
    [queue({ arguments: { 'x-mesage-ttl': 1 } }), /did you mean x-message-ttl/],
    [queue({ name: 'amq.gen-1' }), /reserved/],
    [user({ password_hash: '', tags: 'management, boss' }), /no password.*"boss".*no virtual host/],
    [{ exchanges: [{ name: 'x', type: 'headers', arguments: { 'x-match': 'all' } }] }, /"x-match" has no effect/],
    [{ exchanges: [{ name: 'x', type: 'topic', arguments: { 'x-delayed-type': 'topic' } }] }, /"x-delayed-type" has/],
    [user({ limits: { 'max-connections': -1 } }), /no password/],
    [binding('amq.topic'), /lacks its destination/],
    [{ global_parameters: [{ name: 'cluster_name', value: 'c' }] }, /cluster_name/],
  ]
  for (const [file, expected] of cases) {
    const { notes, problems } = parseDefinitions({ ...file })
    assert.deepEqual(problems, [])
    assert.match(notes.join(), expected)
  }
})

test('an entry with a problem is not also reported as missing', () => {
  const [limits, permissions] = [{ max: 1 }, [{ user: 'u', vhost, configure: '', write: '', read: '' }]]
  for (const file of [
    { ...user({ password: 'x', limits }), permissions },
    { vhosts: [{ name: 'v', limits }], ...queue({ vhost: 'v' }) },
    { ...queue({ type: 'stream' }), ...binding('amq.topic') },
    { exchanges: [{ vhost, name: 'x' }], ...queue({}), ...binding('x') },
  ]) {
    const { problems, notes } = parseDefinitions(file)
    assert.deepEqual([problems.length, notes], [1, []])
  }
})

test('as in RabbitMQ, the field "type" alone makes no quorum queue', () => {
  const { vhosts, notes } = parseDefinitions(queue({ type: 'quorum' }))
  assert.deepEqual(vhosts.get(vhost)!.queues.get('q')!.arguments, {})
  assert.match(notes.join(), /"type" has no effect/)
  assert.deepEqual(parseDefinitions(queue({ type: 'quorum', arguments: { 'x-queue-type': 'quorum' } })).notes, [])
})

test('a pattern matches bytes, and syntax that JavaScript reads differently is refused', () => {
  assert.deepEqual(
    ['^.$', '^..$', '\\-|ã'].map((source) => readPattern(source)('ã')),
    [false, true, true],
  )
  assert.equal(readPattern('^(a+)+$')(`${'a'.repeat(200)}!`), false)
  for (const source of ['\\Aq', '[^[:alpha:]]', '[^]a]', 'q(?i)q', 'a++', '*'])
    assert.throws(() => readPattern(source), /Compasso/)
})

test('(?i) at the beginning makes a whole pattern ignore the case', () => {
  for (const source of ['(?i)^a|b', '^(?i)a|b'])
    assert.deepEqual(['A', 'xB', 'xA'].map(readPattern(source)), [true, true, false])
})

test('x-message-deduplication is refused only if it is true, and its plug-in is enabled', () => {
  const problemsWith = (value: boolean, enablesDeduplication: boolean): string[] =>
    parseDefinitions(queue({ arguments: { 'x-message-deduplication': value } }), { conf: { enablesDeduplication } })
      .problems
  assert.deepEqual([problemsWith(true, false), problemsWith(false, true)], [[], []])
  assert.match(`${problemsWith(true, true)}`, /plug-in for deduplication/)
})

test('a file of an unknown version of RabbitMQ gets a note, and the newest known rules', () => {
  const { version, notes } = parseDefinitions({ rabbit_version: '4.5.0' })
  assert.deepEqual([version, notes], ['4.4', ['Compasso does not know RabbitMQ 4.5.0, and follows 4.4']])
  for (const rabbit_version of ['4', '4.4.9', '3.13.7'])
    assert.deepEqual(parseDefinitions({ rabbit_version }).notes, [])
})

test('a default user that the file does not name gets a note', () => {
  const noted = (file: object, amqpDefaults: object, access: 'open' | 'keys' = 'open') =>
    noteDefaultUser({ ...file }, { amqpDefaults, access }).join()
  assert.match(noted(user({}), { user: 'ana' }), /"ana" is an administrator, although RabbitMQ makes no default user/)
  assert.match(noted(user({}), { password: 'secret' }), /"guest" is an administrator(?!.*secret)/)
  assert.match(noted({}, {}), /"guest" can log in/)
  assert.deepEqual([noted(user({}), { user: 'u' }), noted(user({}), {}), noted({}, {}, 'keys')], ['', '', ''])
})

test('a file is read as Windows saves it, and a wrong one is refused with its cause', (t) => {
  const folder = temporaryFolder(t)
  const path = join(folder, 'definitions.json')
  const read = (content: string | Buffer) => {
    writeFileSync(path, content)
    return readDefinitionsFile(path)
  }
  for (const encoding of ['utf8', 'utf16le'] as const)
    assert.deepEqual(read(Buffer.from('\ufeff{\r\n"a":"ã"}\r\n', encoding)), { a: 'ã' })
  assert.throws(() => read('{"users":[1],\n"users":[]}'), /line 2: .*Duplicate key 'users'/)
  assert.throws(() => read('{\n"password": secret}'), /line 2: it is not valid JSON(?!.*secret)/)
  assert.throws(() => read('['.repeat(100_000)), /nested too deep/)
  assert.deepEqual(read('{ // "mine\n"a":["\\"//,]", "/*\\\\", /* b */\n],}'), { a: ['"//,]', '/*\\'] })
  assert.throws(() => read('{ /*\n*/ # mine\n}'), /line 2: .*remove the comment/)
  for (const text of ['{} /* open', '{"a":[1,,]}', '{"a":1/**/2}', '{"a":01}', '{} {}', '{"a":"\t"}'])
    assert.throws(() => read(text), /not valid JSON/)
  assert.throws(() => read('{"a":[{"b":"\\":","b" :2}]}'), /Duplicate key 'b'/)
  assert.throws(() => read('{"a":[9007199254740993]}'), /9007199254740993 is beyond/)
  assert.deepEqual(Object.keys(read('{"__proto__":{},"a":[1],"a":[1]} //'.padEnd(2 << 20))), ['__proto__', 'a'])
  assert.throws(() => read('[]'), /must be a JSON object/)
  assert.throws(() => readDefinitionsFile(folder), /it is a folder/)
  truncateSync(path, 1 << 30)
  assert.throws(() => readDefinitionsFile(path), /limit of 32 MiB/)
})

test('amqp check needs no cluster, prints the policy of each queue, and fails on a problem', async (t) => {
  const path = join(temporaryFolder(t), 'definitions.json')
  writeFileSync(
    path,
    JSON.stringify({ ...queue({}), ...policy({ 'ha-mode': 'all', 'max-length': 3, '\u001b[2J': 1 }) }),
  )
  const { code, out: output } = await compasso(['amqp', 'check', path])
  assert.deepEqual([code, output.includes('\u001b')], [1, false])
  assert.match(output, /^rules .*4\.4\nqueue +"q" in "\/" \(classic\): policy "p"; x-max-length=3\nnote +"guest"/)
  assert.match(output, /\nnote .*ha-mode.*\nproblem .*does not support this key\n$/)
})

test('amqp check says what differs for a queue from before level 17', async (t) => {
  const path = join(temporaryFolder(t), 'definitions.json')
  writeFileSync(path, JSON.stringify({ ...queue({}), ...policy({ 'delivery-limit': 3, 'dead-letter-exchange': 'x' }) }))
  const { out } = await compasso(['amqp', 'check', path])
  assert.match(out, /\nqueue +"q" in "\/" \(classic\): no policy\n/)
  assert.match(
    out,
    /\nolder +"q" in "\/" may have had policy "p"; .* it has x-dead-letter-exchange="x" until you accept/,
  )
  assert.match(out, /\nolder .* may have had "p" in "\/"; .*amqp policies/)
})

test('the log warns of a defined user only if its password is guest', async () => {
  const lines: string[] = []
  for (const defaults of [{ user: 'ana' }, { password: 'secret' }])
    await warnOfGuest(null!, { bindHost: '0.0.0.0', access: 'open' }, parseDefinitions({}, defaults).users, (line) =>
      lines.push(line),
    )
  assert.match(lines.join('\n'), /^.*log in as "ana" with the password guest$/)
})

test('doctor reports listeners with different definitions', () => {
  const judged = (...digests: (string | undefined)[]) =>
    JSON.stringify(
      judgeListeners(digests.map((definitions) => ({ name: 'l', address: '', state: 'standby', definitions }))),
    )
  assert.match(judged('a', undefined), /different users or definitions/)
  assert.doesNotMatch(judged('a', 'a'), /different/)
})

test('the check ends after 1,000 problems', () => {
  const { problems } = parseDefinitions({ users: Array(1500).fill({}), queues: [{}] })
  assert.deepEqual(problems.slice(1000), ['the check has stopped after 1000 problems'])
})
