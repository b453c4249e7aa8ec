/** The commands for queues, as a person uses them. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { stillDead } from '../../../src/cli/commands/queues/dead.ts'
import { dropAll } from '../../../src/cli/commands/queues/empty.ts'
import { type Client, connect } from '../../../src/client/client.ts'
import { compasso, PROGRAM, startCommand } from '../../support/clients/command.ts'
import { untilDoctorFinds } from '../../support/clients/operator.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { textIn } from '../../support/files.ts'

let cluster: Cluster
let env: Record<string, string>

before(async () => {
  cluster = await startCluster({ bots: 0 })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset) }
})
after(() => cluster.stop())

async function done(words: string | string[], input = ''): Promise<string> {
  const { code, out, errors } = await compasso(typeof words === 'string' ? words.split(' ') : words, env, input)
  assert.equal(code, 0, errors)
  return out.trimEnd()
}
const shows = (words: string, pattern: RegExp) =>
  waitFor(async () => pattern.test(await done(words)), `${pattern} from ${words}`)

test('a job whose worker is killed is done by the next one, and its output is sent once', async (t) => {
  await done('queue set emails --lease 1 --backoff 0')
  await done('channel sent')
  const payload = '{"t":21.0,"id":9007199254740993}'
  const n = await done(['enqueue', 'emails', payload])
  // This command ends when its worker has gone, so that it does not outlive the test.
  const hang = 'while echo working >&2; do sleep 0.1; done'
  const first = startCommand(['work', 'emails', '--send', 'sent', '--', 'sh', '-c', hang], env)
  t.after(() => first.child.kill('SIGKILL'))
  await first.printed('working')
  first.child.kill('SIGKILL')
  const second = startCommand(['work', 'emails', '--name', 'mail-2', '--send', 'sent', '--', 'cat'], env)
  t.after(() => second.child.kill('SIGKILL'))
  await shows(`job emails ${n}`, /is done/)
  const story = await done(`job emails ${n}`)
  assert.ok(story.startsWith(`job ${n} is done\npayload: ${payload}\nresult: ${payload}\n`), story)
  assert.match(story, /^1 +expired .*the lease ran out.*\n(.*\n)*\d+ +done .* mail-2$/m)
  assert.equal(await done('enqueue emails --wait', '\ufeff"a"\r\n\r\n[1,\r\n 2]\r\n'), '"a"\n[1,2]')
  await shows('history sent --json', /\[1,2\]/)
  assert.equal(JSON.parse(await done('history sent --json')).items.length, 3)
  second.child.kill('SIGINT')
  assert.equal((await second.ended).code, 130)
})

test('a worker waits for its queue and knows a last attempt, and the flags for names and keys arrive', async (t) => {
  const worker = startCommand(['work', 'late', '--wait-for-queue', '--', 'printenv', 'COMPASSO_IS_LAST'], env)
  t.after(() => worker.child.kill('SIGKILL'))
  await worker.printed('does not exist yet')
  await done('channel late-reports')
  await done('queue set late --attempts 1 --per-key 2 --dead-to late-reports')
  await shows('queues --json', /"per_key": ?2,\s*"dead_to": ?"late-reports"/)
  const add = 'enqueue late 1 --dedupe a --dedupe-until closed --wait'
  assert.equal(await done(add), '1')
  await done('queue set late --replace')
  assert.equal(await done(add), '0')
})

test('dead jobs are listed with their errors as plain text, and can be retried and dropped', async (t) => {
  await done('queue set fragile')
  const [a, b] = (await done('enqueue fragile', '1\n2\n')).split('\n')
  const fail = String.raw`printf 'no \033[31mway\n' >&2; exit 65`
  const worker = startCommand(['work', 'fragile', '--', 'sh', '-c', fail], env)
  t.after(() => worker.child.kill('SIGKILL'))
  await shows('queues', /^fragile +0 +0 +0 +2 +0 /m)
  worker.child.kill('SIGTERM')
  await worker.ended
  const listed = await done('queue jobs fragile --state dead')
  assert.match(listed, new RegExp(`^${a} +dead +1 .*exit code 65: no .*way$`, 'm'))
  assert.ok(!listed.includes('\u001b'))
  assert.equal(await done(`queue drop fragile ${a}`), `job ${a} will not run`)
  assert.equal(await done('queue retry fragile --dead'), `job ${b} will run again`)
  await done('queue set fragile --paused')
  await shows('queues', /^fragile +1 +0 +0 +0 .* paused$/m)
  const refused = await compasso(['queue', 'delete', 'fragile'], env)
  assert.deepEqual([refused.code, /1 open job, so nothing was deleted/.test(refused.errors)], [2, true])
  assert.equal(await done('queue delete fragile --yes'), 'queue fragile has been deleted')
})

test('--dead spares a job that has come to life since it was listed, and one that was not listed', async (t) => {
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close())
  const queue = 'revived'
  await client.queue(queue).set()
  const jobs = (await client.queue(queue).addMany([1, 2, 3, 4].map((payload) => ({ payload })))).map(({ n }) => n)
  const { lease } = await client.call('queue.take', { queue, max: 4, wait_ms: 5000 })
  await client.call('queue.finish', { queue, lease, failed: jobs.map((n) => ({ n, error: 'no', final: true })) })
  const listed = [{ jobs: jobs.slice(0, 3) }]
  await client.queue(queue).retry(jobs[0]!)
  const { value: part } = await stillDead(client, queue, listed).next()
  assert.deepEqual(part.jobs, jobs.slice(1, 3))
  await client.queue(queue).retry(jobs[1]!)
  await assert.rejects(client.call('queue.drop', { queue, ...part }), /has not stayed dead/)
})

test('a command does not run again because its output cannot be stored', async (t) => {
  await done('queue set chatty --channel talk')
  const script = 'read size; if [ $size = 0 ]; then echo 123456789012345678901234; else yes | head -c $size; fi'
  const worker = startCommand(['work', 'chatty', '--', 'sh', '-c', script], env)
  t.after(() => worker.child.kill('SIGKILL'))
  assert.equal(await done('enqueue talk 0 --wait'), '"123456789012345678901234"')
  const ended = await compasso(['enqueue', 'talk', '17000000', '--wait'], env)
  assert.match(ended.errors, /is dead: the command has ended well, but its output must have .*16 MiB/)
  assert.doesNotMatch(worker.errors(), /attempt 2/)
})

test('a command that is ended because its lease was lost adds no failure to the history', async (t) => {
  await done('queue set lost --lease 1 --backoff 1h')
  const n = await done('enqueue lost 1')
  const hang = 'while echo lease $COMPASSO_LEASE is working >&2; do sleep 0.1; done'
  const worker = startCommand(['work', 'lost', '--', 'sh', '-c', hang], env)
  t.after(() => worker.child.kill('SIGKILL'))
  await worker.printed('working')
  worker.child.kill('SIGSTOP')
  const [, lease] = /lease (\d+) is working/.exec(worker.errors())!
  // Only a take ends the lease, and after a stall of the cluster it spares the lease once more.
  const isEnded = async () => {
    await done('call queue.take queue=lost')
    return textIn(cluster.dataDir, 'server-1', 'queues.jsonl').includes(`"ends":[${lease}]`)
  }
  await waitFor(isEnded, 'the lease to end')
  worker.child.kill('SIGCONT')
  await worker.printed('has failed in attempt 1')
  worker.child.kill('SIGTERM')
  await worker.ended
  assert.doesNotMatch(await done(`job lost ${n}`), /^1 +failed/m)
})

test('--together adds all jobs or none', async () => {
  await done('queue set whole --limit 3')
  const inputs = { '1\n2\nthree\n': /line 3/, '1\n2\n3\n4\n': /full/, ['1\n'.repeat(1001)]: /at most 1000/ }
  for (const [input, cause] of Object.entries(inputs)) {
    const { out, errors } = await compasso(['enqueue', 'whole', '--together'], env, input)
    assert.deepEqual([out, cause.test(errors)], ['', true], errors)
  }
  const numbers = (await done('enqueue whole --together', '\ufeff21.0\r\n"b"\r\n')).split('\n')
  const listed = await done('history whole --json')
  assert.deepEqual(
    JSON.parse(listed).items.map(({ n }: { n: number }) => String(n)),
    numbers,
  )
  assert.match(listed, /"payload": ?21\.0/)
})

test("a command gets its job's meta, reports progress, and does not add a job again in its next attempt", async (t) => {
  for (const queue of ['parents', 'children']) await done(`queue set ${queue} --backoff 0`)
  const script = `got=$("$@" enqueue children 21.0 --id "first-$COMPASSO_ID" --wait) || exit 65
    [ $COMPASSO_ATTEMPT != 1 ] || exit 1
    "$@" progress '{"of": 2}' || exit 65
    for look in 1 2 3 4 5; do "$@" job parents $COMPASSO_JOB | grep progress: >&2 && break; done
    echo "[$got,$COMPASSO_META]"`
  const parent = startCommand(['work', 'parents', '--', 'sh', '-c', script, 'sh', process.execPath, PROGRAM], env)
  const child = startCommand(['work', 'children', '--', 'cat'], env)
  for (const worker of [parent, child]) t.after(() => worker.child.kill('SIGKILL'))
  assert.equal(await done('enqueue parents 21.0 --meta {"trace":"4bf9"} --wait'), '[21.0,{"trace":"4bf9"}]')
  await parent.printed('progress: {"of":2}')
  assert.match(parent.errors(), /attempt 2/)
  const [step, ...others] = JSON.parse(await done('history children --json')).items
  assert.deepEqual([JSON.parse(await done(`job children ${step.n} --json`)).payload, others], [21, []])
})

test('a mistake is explained', async () => {
  const cases: [string, number, RegExp][] = [
    ['work nothing -- cat', 1, /no queue "nothing"; --wait-for-queue .* queue set NAME/],
    ['work emails --send nowhere -- cat', 1, /no channel "nowhere"/],
    ['enqueue emails hello', 2, /the payload .*JSON/],
    ['enqueue emails 1 --due tomorrow', 2, /must be a time such as/],
    ['queue retry emails', 2, /either the numbers of jobs or --dead/],
    ['enqueue chatty 1', 1, /reads channel "talk"/],
    ['progress 40', 2, /only in a command that .* work runs/],
    ['job emails 1', 1, /has no job 1/],
  ]
  for (const [words, code, cause] of cases) {
    const ended = await compasso(words.split(' '), env)
    assert.match(ended.errors, cause)
    assert.equal(ended.code, code, words)
  }
})

test('--keep gives a retention policy to a new channel, and is refused for one that has none', async () => {
  await done('channel lasting')
  const refused = await compasso(['queue', 'set', 'lasting', '--keep', '7d'], env)
  assert.deepEqual([refused.code, /only an operator.*compasso keep/.test(refused.errors)], [1, true], refused.errors)
  for (const _ of ['first', 'again']) await done('queue set brief --keep 7d')
  await shows('storage', /brief .*7 ?d/)
})

test('--keep lengthens a retention, and the command in the refusal of a shorter one works in a shell', async () => {
  const set = (age: string) => ['queue', 'set', '--keep', age, '--', "-it's $HOME"]
  for (const age of ['7d', '8d', '7d']) await done(set(age))
  await shows('keep', /it's \$HOME.* 8 days/)
  const [, words] = / compasso (keep .*)$/m.exec((await compasso(set('90min'), env)).errors)!
  const script = `exec "$0" "$1" ${words!.replace('keep', 'keep --yes')}`
  await promisify(execFile)('sh', ['-c', script, process.execPath, PROGRAM], { env: { ...process.env, ...env } })
  await shows('keep', /it's \$HOME.* 90 minutes/)
  await done(set('90min'))
})

test('job, queues and doctor name the dead job that holds a serial queue back, and a lease shows its age', async () => {
  await done('queue set held --serial')
  const [first, second] = [await done('enqueue held 1'), await done('enqueue held 2')]
  const { lease } = JSON.parse(await done('call queue.take queue=held wait_ms=5000 --json'))
  await shows(`job held ${first}`, /is leased until .*, since \d{4}-/)
  await shows('queue jobs held', /since.*\n.*leased.*\d\d:\d\d:\d\d .*\d\d:\d\d:\d\d/)
  await done(`call queue.finish queue=held lease=${lease} failed=[{"n":${first},"error":"no","final":true}]`)
  await shows(`job held ${second}`, new RegExp(`behind job ${first}, which is first in this serial queue`))
  await shows('queues', new RegExp(`^held .* \\d+ (s|min) .*held back by dead job ${first}$`, 'm'))
  await untilDoctorFinds(cluster, `dead job ${first} holds back the serial queue held`)
  await untilDoctorFinds(cluster, 'queue held: dead jobs for')
})

test('emptying a queue asks again after a stale answer', async (t) => {
  await done('queue set hesitant')
  await done('enqueue hesitant --together', '1\n2\n')
  await shows('queues', /^hesitant +2 /m)
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0))
  let answers = 0
  const call: Client['call'] = async (service, data, options) => {
    const reply = await client.call(service, data, options)
    return service === 'publications' && answers++ === 0 ? { ...reply, position: 0, stale: true } : reply
  }
  assert.equal(await dropAll({ ...client, call }, 'hesitant'), 2)
})

test('programs get a large value whole, and people its size and its beginning', async (t) => {
  const payload = `{"t":21.0,"text":"${'ação '.repeat(200_000)}"}`
  await done('queue set scans')
  const worker = startCommand(['work', 'scans', '--', 'cat'], env)
  t.after(() => worker.child.kill('SIGKILL'))
  const answer = await done('enqueue scans --wait --json', payload)
  const { n } = JSON.parse(answer)
  assert.ok(answer === `{"n":${n},"result":${payload}}`)
  assert.match(await done(`job scans ${n}`), /^payload: (\(1400020 bytes\) \{"t":21.0,.*…)\nresult: \1$/m)
  assert.match(await done('history scans'), /scans +\(1400020 bytes\) /)
  assert.equal(JSON.parse(await done('history scans --json')).items[0].payload.text.length, 1_000_000)
  const exported = await done(['logs', 'export', '--data', cluster.dataDir])
  assert.ok(exported.includes(`"payload":${payload}`) && !/"_pieces"|must be upgraded/.test(exported))
})

test('a job is found by a word, and a group of dead jobs is retried', async (t) => {
  const client = connect({ broker: cluster.config.brokerUrls })
  t.after(() => client.close(0))
  const [queue, body] = ['grouped', '{"to": "Jo\\u00e3o", "id": 9007199254740993}']
  const meta = { exchange: '', routing_key: queue }
  await client.call('queue.set', { queue, lease_ms: 3_600_000 })
  const { ns } = await client.call('enqueue', {
    channel: queue,
    jobs: [body, 1, 2].map((payload) => ({ payload, meta })),
  })
  const lease = await waitFor(async () => (await client.call('queue.take', { queue, max: 3 })).lease, 'the jobs')
  const failed = ns!.map((n, at) => ({ n, error: at === 0 ? 'refused' : `no order ${n}`, final: true }))
  await client.call('queue.finish', { queue, lease, failed })
  const found = await done('queue search grouped joao')
  const shown = '{"to": "João", "id": 9007199254740993}'
  assert.ok(found.startsWith(`job ${ns![0]}  dead`) && found.endsWith(`${shown}\n  error: refused`), found)
  const [, group] = await waitFor(
    async () => /^(\w+) +2 +no order #/m.exec(await done('queue dead grouped')),
    'a group',
  )
  assert.match((await compasso(['queue', 'drop', queue, '--group', group!], env)).errors, /2 dead jobs.*add --yes/s)
  assert.deepEqual(JSON.parse(await done(`queue retry grouped --group ${group} --yes --json`)), { jobs: ns!.slice(1) })
})
