/** Every command for users of a cluster, on a running cluster: output for people, JSON for programs, and error messages. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { compasso, type Ended, PROGRAM, startCommand } from '../../support/clients/command.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { linesOf, publicFilesIn } from '../../support/files.ts'
import { temporaryFolder } from '../../support/temporary.ts'

let cluster: Cluster
let env: Record<string, string>

before(async () => {
  cluster = await startCluster({ servers: 3 })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
})
after(() => cluster.stop())

/** Splits a command line at its spaces. `_` stands for a space within a word. */
const words = (line: string): string[] => line.split(' ').map((word) => word.replaceAll('_', ' '))

async function done(line: string): Promise<string> {
  const { code, out, errors } = await compasso(words(line), env)
  assert.equal(code, 0, `${line}: ${errors}`)
  return out
}
const json = async (line: string): Promise<Record<string, unknown>> => JSON.parse(await done(`${line} --json`))
const linesOfJson = (text: string): Record<string, unknown>[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line))

test('call takes the fields of any service by position or by name', async () => {
  assert.equal(await done('call sum 10 5'), 'result: 15\n')
  assert.equal(await done('call sum -1.5 b=2'), 'result: 0.5\n')
  assert.match(await done('call search name=joão'), /^name: João Carvalho\nage: \d+\n/)
  const { result, count, status } = await json('call mean 3 4 8')
  assert.deepEqual([result, count, status], [5, 3, 'sucesso'])
  const { out } = await compasso(['call', 'sum', 'a=1', '--data', '{"a": 5, "b": 2}', '--deadline', '30'], env)
  assert.equal(out, 'result: 3\n')
  assert.match(await done('call'), /^sum +<a> <b> +Adds two numbers\.$/m)
  const listed = (await json('call')) as unknown as { service: string; fields: { name: string }[] }[]
  assert.deepEqual(
    listed.find(({ service }) => service === 'sum')!.fields.map(({ name }) => name),
    ['a', 'b'],
  )
})

test('two requests with the same --id take effect once', async () => {
  await done('channel idempotent')
  const first = await json('call publish ana idempotent once --id cli-1')
  const again = await json('call publish ana idempotent once --id cli-1')
  assert.deepEqual([first.status, again.status], ['OK', 'OK'])
  const { items } = (await json('history idempotent')) as { items: unknown[] }
  assert.equal(items.length, 1)
})

test('chat: login, channel, publish, message, lists and history', async () => {
  assert.equal(await done('login ana'), 'ana is logged in\n')
  assert.equal((await json('login rui')).status, 'sucesso')
  assert.equal(await done('channel choro'), 'choro has been created\n')
  assert.equal(await done('publish choro Good evening --user ana'), 'OK\n')
  assert.equal((await json('publish choro Boa_noite_a=b --user rui')).status, 'OK')
  assert.equal(await done('message rui See you -u ana'), 'OK\n')
  assert.deepEqual((await json('channels')).channels, ['choro', 'idempotent'])
  assert.equal(await done('channels'), 'choro\nidempotent\n')
  assert.deepEqual(await json('users'), { users: ['ana', 'rui'] })
  assert.match(
    await done('history choro'),
    /^\d\d:\d\d:\d\d {2}#\d+ {2}choro {2}ana: Good evening\n.* {2}rui: Boa noite a=b\n$/,
  )
  assert.match(await done('history --user rui --with ana'), / ana → rui: See you\n$/)
  const { items, next } = (await json('history choro --limit 1')) as {
    items: { n: number; message: string }[]
    next: unknown
  }
  assert.deepEqual(
    items.map(({ message }) => message),
    ['Boa noite a=b'],
  )
  assert.notEqual(next, undefined)
  const before = await json(`history choro --before ${items[0]!.n}`)
  assert.deepEqual(
    (before.items as { message: string }[]).map(({ message }) => message),
    ['Good evening'],
  )
})

test('tail: from a position, live, messages to a user, and all channels, also new ones', async () => {
  const all = startCommand(['tail', '--json'], env)
  const user = startCommand(['tail', '--user', 'ana'], env)
  const from = startCommand(['tail', 'choro', '--from', '0', '--json'], env)
  await all.printed('listening to all channels')
  await user.printed('listening to messages to ana')
  await from.printed('Boa noite')
  await done('message ana for_you --user rui')
  await done('channel new')
  await done('publish new first --user rui')
  await done('publish choro last --user rui')
  await user.printed(/ rui → ana: for you\n/)
  await from.printed('last')
  const everything = startCommand(['tail', '--from', '0', '--json'], env)
  await all.printed('first')
  for (const text of ['once', 'Good evening', 'first', 'last']) await everything.printed(text)
  everything.child.kill('SIGTERM')
  assert.equal((await everything.ended).code, 143)
  await all.printed('last')
  for (const { child } of [all, user, from]) child.kill('SIGINT')
  for (const { code, errors } of await Promise.all([all.ended, user.ended, from.ended])) {
    assert.equal(code, 130)
    assert.match(errors, /^compasso: listening to .*; Ctrl-C ends\n$/)
  }
  assert.deepEqual(
    linesOfJson(from.out()).map(({ message }) => message),
    ['Good evening', 'Boa noite a=b', 'last'],
  )
  const heard = linesOfJson(all.out())
  assert.deepEqual(
    new Set(heard.map(({ channel, message }) => `${channel} ${message}`)),
    new Set(['new first', 'choro last']),
  )
})

test('tail reports when the proxy is gone, and when it is back', async () => {
  const tail = startCommand(['tail', 'choro'], env)
  await tail.printed('listening to choro')
  cluster.kill('proxy', 'SIGSTOP')
  await tail.printed(/compasso: the proxy at tcp:\S+ does not answer any more — waiting\n/)
  await done('publish choro meanwhile --user rui')
  await tail.printed('rui: meanwhile')
  cluster.kill('proxy', 'SIGCONT')
  await tail.printed('compasso: the proxy is back')
  // The launcher starts it again at once.
  const told = tail.errors().length
  cluster.kill('proxy')
  await waitFor(() => /does not answer any more.*\n.*is back/.test(tail.errors().slice(told)), 'both lines again')
  tail.child.kill('SIGINT')
  assert.equal((await tail.ended).code, 130)
})

test('music: catalogue, plays, playlists', async () => {
  assert.match(
    await done('catalog gaivota'),
    /^id +title +artist +genre +year +length\ngaivota-de-papel +Gaivota de Papel /,
  )
  assert.equal(((await json('catalog --genre fado --limit 2')).tracks as unknown[]).length, 2)
  assert.equal(await done('play gaivota de papel --user ana'), '♪ Gaivota de Papel — Artur Cordoaria\n')
  assert.equal((await json('play gaivota-de-papel --user ana')).status, 'OK')
  assert.match(await done('plays --user ana'), /^position +time +track\n +\d+ +\d{4}-\d\d-\d\d .* gaivota-de-papel\n/)
  assert.equal(((await json('plays --user ana --limit 1')).items as unknown[]).length, 1)
  assert.match(await done('hits'), /^plays +id +title +artist\n +2 +gaivota-de-papel/)
  assert.equal(((await json('hits --limit 1')).tracks as { plays: number }[])[0]!.plays, 2)
  assert.equal(await done('playlist create evening --user ana'), 'playlist evening of ana has been created\n')
  assert.equal(await done('playlist add evening gaivota --user ana'), 'added Gaivota de Papel to evening\n')
  assert.match(await done('playlist show evening --user ana'), /\ngaivota-de-papel /)
  const { playlists } = (await json('playlist list --user ana')) as { playlists: { name: string; tracks: number }[] }
  assert.deepEqual(
    playlists.map(({ name, tracks }) => [name, tracks]),
    [['evening', 1]],
  )
  assert.equal(
    await done('playlist remove evening gaivota-de-papel --user ana'),
    'removed Gaivota de Papel from evening\n',
  )
  assert.equal((await json('playlist delete evening --user ana')).status, 'sucesso')
})

test('the menu also reads its answers from a script', async () => {
  const answers = [
    '1',
    'ten',
    '10',
    '5',
    'chat',
    'publish',
    'choro',
    'from a script',
    'listen',
    'nowhere',
    'history',
    'choro',
    '0',
    '',
  ]
  const { code, out, errors } = await compasso(['menu', '--user', 'ana'], env, `${answers.join('\n')}\n`)
  assert.deepEqual([code, errors], [0, ''])
  assert.match(out, /must be a number, got "ten"/)
  assert.match(out, /\nresult: 15\n/)
  assert.match(out, /✗ there is no channel "nowhere"/)
  assert.match(out, / ana: from a script\n/)
  assert.match(out, /\nBye\n$/)
  const { code: cut } = await compasso(['menu'], env, '1\n10\n')
  assert.equal(cut, 0, 'an input that ends in a question leaves the menu')
})

const byNumber = (a: number, b: number): number => a - b

test('logs export: all events in one file, as JSON lines or CSV; an existing file is not overwritten', async (t) => {
  const folder = temporaryFolder(t)
  const events = linesOfJson(await done('logs export'))
  const positions = events.map(({ n }) => n as number)
  const last = positions.at(-1)!
  assert.deepEqual(positions, positions.toSorted(byNumber))
  // Positions that are missing in the export belong to events without effect, for example repeated requests.
  const skipped = linesOf(publicFilesIn(cluster.dataDir), 'server-1', 'skipped.jsonl').map(({ n }) => n as number)
  assert.deepEqual(
    [...positions, ...skipped.filter((n) => n < last)].sort(byNumber),
    Array.from({ length: last }, (_, index) => index + 1),
  )
  assert.deepEqual(
    new Set(events.map(({ log }) => log)),
    new Set(['logins', 'channels', 'publications', 'messages', 'plays', 'playlists']),
  )
  const path = join(folder, 'all.csv')
  writeFileSync(`${path}.part`, 'left by a killed export', { mode: 0o644 })
  const made = await compasso(['logs', 'export', path], env)
  assert.equal(statSync(path).mode & 0o777, 0o600)
  assert.match(made.errors, new RegExp(`^compasso: ${events.length} events up to position \\d+ are in `))
  const rows = readFileSync(path, 'utf8').split('\r\n')
  assert.match(rows[0]!, /^\ufeffn,log,time,clock,origin,seq,id,/)
  assert.equal(rows.length, events.length + 2)
  assert.ok(!existsSync(`${path}.part`))
  const again = await compasso(['logs', 'export', path], env)
  assert.deepEqual(
    [again.code, again.errors],
    [2, `compasso: ${path} exists already — give another name, or delete the file\n`],
  )
  const nowhere = await compasso(['logs', 'export', join(folder, 'missing', 'all.csv')], env)
  assert.deepEqual(
    [nowhere.code, nowhere.errors],
    [2, `compasso: there is no folder ${join(folder, 'missing')} — create it, or give another name\n`],
  )
})

test('a command ends quietly when its reader closes the pipe', async () => {
  for (const args of [
    ['tail', 'choro', '--from', '0', '--json'],
    ['logs', 'export'],
    ['call', '--json'],
  ]) {
    const running = startCommand(args, env)
    running.child.stdout!.once('data', () => running.child.stdout!.destroy())
    await waitFor(async () => {
      // tail notices it only when it prints again.
      if (args[0] === 'tail' && running.child.exitCode === null) await done('publish choro more')
      return running.child.exitCode !== null
    }, `${args[0]} to end`)
    const { code, errors } = await running.ended
    assert.equal(code, 0, errors)
    assert.doesNotMatch(errors, /EPIPE| at /)
  }
})

test('output that cannot be written is reported in one line', {
  skip: !existsSync('/dev/full') && 'no /dev/full',
}, async () => {
  const full = openSync('/dev/full', 'w')
  const { status, stderr } = spawnSync(process.execPath, [PROGRAM, 'completion', 'bash'], {
    stdio: ['ignore', full, 'pipe'],
    encoding: 'utf8',
  })
  closeSync(full)
  assert.deepEqual([status, stderr.split('\n').length], [1, 2])
  assert.match(stderr, /^compasso: the output could not be written: .*ENOSPC/)
})

test('doctor finds no problem in a running cluster', async () => {
  const { ok, findings } = (await json('doctor')) as { ok: boolean; findings: { check: string; state: string }[] }
  assert.ok(ok)
  const states = Object.fromEntries(findings.map(({ check, state }) => [check, state]))
  for (const check of [
    'node',
    'variables',
    'data',
    'disk',
    'broker',
    'proxy',
    'ref',
    'gateway',
    'servers',
    'answers',
    'versions',
    'clock',
  ])
    assert.ok(states[check] === 'ok' || (check === 'disk' && states[check] === 'warning'), `${check}: ${states[check]}`)
})

const refused: [line: string, code: number, errors: RegExp][] = [
  [
    'publish nowhere hello',
    1,
    /^compasso: unknown_channel: there is no channel "nowhere" — \.\/compasso channels lists all channels/,
  ],
  ['message nobody hello', 1, /^compasso: unknown_user: there is no user "nobody" — /],
  ['tail nowhere', 1, /^compasso: there is no channel "nowhere" — /],
  ['tail --user nobody', 1, /^compasso: there is no user "nobody" — /],
  ['call nonsense x=1', 1, /^compasso: unknown_service: .* — \.\/compasso call lists all services$/],
  ['publish choro', 2, /^compasso: there is no text — /],
  ['call summ a=1', 2, /did you mean sum\?$/],
  ['call nonsense 1', 2, /^compasso: the fields of this service are not known — give each value as field=value$/],
  [
    'call sum ten 5',
    2,
    /^compasso: bad_request: a: must be a number, got "ten" — usage: \.\/compasso call sum <a> <b>$/,
  ],
  ['call sum 1 2 3', 2, /^compasso: too many values: sum takes <a> <b>, and "3" is left over$/],
  ['call sum --data [1]', 2, /^compasso: .*it must be a JSON object, such as \{"a": 1\}\. — \.\/compasso call --help$/],
  ['call sum 1 2 --deadline 0', 2, /it must be a number of seconds from 0\.001 to 86400/],
  ['history', 2, /^compasso: give either a channel or --user — \.\/compasso history --help$/],
  ['hits --limit 101', 2, /it must be a whole number from 1 to 100\. — \.\/compasso hits --help$/],
  ['history choro --limit 1001', 2, /it must be a whole number from 1 to 1000\. — \.\/compasso history --help$/],
  ['tail choro --user ana', 2, /^compasso: give either a channel or --user — /],
  ['tail choro --from x', 2, /it must be a position, 0 or more, or "last"\. — \.\/compasso tail --help$/],
  ['play lua', 1, /^compasso: several tracks match "lua": .* — give the id$/],
  ['play zzz', 1, /^compasso: no track matches "zzz" — \.\/compasso catalog lists all tracks$/],
  ['playlist show nothing', 1, /^compasso: not_found: /],
  ['completion tcsh', 2, /Allowed choices are bash, zsh, fish\. — \.\/compasso completion --help$/],
  ['sattus', 2, /^compasso: unknown command 'sattus' \(Did you mean status\?\) — \.\/compasso --help$/],
  ['lamport /nope', 1, /^compasso: \/nope: no such file or folder$/],
  ['status --watch never', 2, /it must be a number of seconds/],
]
for (const [line, code, errors] of refused)
  test(`compasso ${line}: one line, exit ${code}`, async () => {
    const ended = await compasso(words(line), env)
    assert.equal(ended.code, code)
    assert.equal(ended.out, '')
    assert.match(ended.errors.trimEnd(), errors)
    assert.equal(ended.errors.trimEnd().split('\n').length, 1)
  })

test('without a cluster every command fails soon and says what to do', async () => {
  const nowhere = { ...env, PORT_OFFSET: String(await freeOffset({})) }
  const lines = [
    'call sum 1 2',
    'publish a b',
    'message a b',
    'tail',
    'channels',
    'users',
    'history a',
    'play a',
    'playlist list',
    'hits',
    'menu',
    'status',
  ]
  const ends = await Promise.all(lines.slice(0, 6).map((line) => compasso(words(line), nowhere)))
  ends.push(...(await Promise.all(lines.slice(6).map((line) => compasso(words(line), nowhere)))))
  ends.forEach(({ code, out, errors }: Ended, index) => {
    assert.deepEqual([code, out], [3, ''], lines[index])
    assert.match(
      errors,
      /^compasso: no (broker|ref) at tcp:\/\/127\.0\.0\.1:\d+ — is the cluster running\? Start it with npm start(; with Docker, [^\n]+)?\n$/,
    )
  })
})

test('doctor without a cluster reports what is missing and which process uses a port', async () => {
  const offset = await freeOffset({})
  const server = createServer().listen(5558 + offset, '127.0.0.1')
  const { code, out } = await compasso(['doctor'], {
    PORT_OFFSET: String(offset),
    DATA_DIR: join(cluster.dataDir, 'none'),
  })
  server.close()
  assert.equal(code, 1)
  assert.match(out, /✗ cluster +not running: .*\n +→ start it: npm start\n/)
  assert.match(out, /\nerrors: 2,/)
  assert.doesNotMatch(out, /compasso doctor/)
  assert.match(out, new RegExp(`✗ ports +port ${5558 + offset} \\(proxy\\) is in use by node .*pid ${process.pid}`))
  const elsewhere = await compasso(['doctor'], { PORT_OFFSET: String(offset), DATA_DIR: cluster.dataDir })
  assert.match(elsewhere.out, /! data .* in use by npm start \(pid \d+ on .*\)\n +→ that cluster uses other ports/)
  const wrong = await compasso(['doctor', '--json'], { REF_URL: 'x' })
  assert.equal(wrong.code, 1)
  assert.equal(JSON.parse(wrong.out).findings.at(-1).found, 'REF_URL must be tcp://host:port, got "x"')
})

async function messagesIn(channel: string): Promise<string[]> {
  const { items } = (await json(`history ${channel}`)) as { items: { message: string }[] }
  return items.map(({ message }) => message)
}

test('publish sends the lines of its input in order, -n times each, and only once with the same --id', async () => {
  await done('channel lines')
  for (const _ of ['first', 'again']) {
    const { code, out } = await compasso(words('publish lines -n 2 --id song'), env, 'one\r\n\ntwo')
    assert.deepEqual([code, out], [0, 'OK, 4 messages\n'])
  }
  assert.deepEqual(await messagesIn('lines'), ['one', 'one', 'two', 'two'])
})

test('Tab in bash offers the names of the cluster, quoted so that the shell does not run them', async () => {
  await done('channel ch_$(id)')
  const script = `${await done('completion bash')}
for COMP_LINE; do COMP_POINT=\${#COMP_LINE} COMPREPLY=(); _compasso; echo "\${COMPREPLY[*]}"; done`
  const lines = ['npx compasso history ch', 'compasso tail --user r', 'compasso play gaiv']
  const { stdout } = await promisify(execFile)('bash', ['-c', script, 'bash', ...lines], {
    env: { ...process.env, ...env },
  })
  assert.equal(stdout, 'ch\\ \\$\\(id\\) choro\nrui\ngaivota-de-papel\n')
})

test('without a majority, publish says so while it waits, and then how to try again safely', async (t) => {
  await done('channel patient')
  const signal = (name: NodeJS.Signals): void => {
    for (const server of ['server-2', 'server-3']) cluster.kill(server, name)
  }
  t.after(() => signal('SIGCONT'))
  signal('SIGSTOP')
  const { code, errors } = await startCommand(words('publish patient once --deadline 2'), env).ended
  assert.equal(code, 3)
  const [, id] = /the message may still appear .* add --id (\w+)\n$/.exec(errors) ?? assert.fail(errors)
  const waiting = startCommand(words(`publish patient once --id ${id} --deadline 90`), env)
  await waiting.printed('no answer yet: ')
  signal('SIGCONT')
  assert.equal((await waiting.ended).out, 'OK\n')
  // A server that is still catching up answers with what it has.
  const messages = await waitFor(async () => {
    const found = await messagesIn('patient')
    return found.length > 0 && found
  }, 'the message')
  assert.deepEqual(messages, ['once'])
})

test('everyday commands load their bundle, and none of the modules that are slow to load', async () => {
  for (const line of ['--help', 'status', 'channels', 'queues']) {
    const { errors } = await compasso(words(line), { ...env, NODE_DEBUG: 'esm,module' })
    const modules = new Set(errors.match(/(?<=Translating \w+ file:\S*\/dist\/src\/)\S+/g))
    assert.deepEqual([...modules].sort(), ['cli/bundle.js', 'cli/main.js', 'platform/process/script.js'], line)
    const slow = /node_modules\/(zod\/v4|zeromq|pino|fastify|amqplib)|src\/services/.exec(errors)
    assert.equal(slow?.[0], undefined, line)
  }
})
