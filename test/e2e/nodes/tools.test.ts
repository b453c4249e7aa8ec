/** What the image's tools do that the comparison with RabbitMQ cannot show. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect } from 'amqplib'
import { hasPassword } from '../../../src/amqp/listener/access/users.ts'
import { planNodes } from '../../support/cluster/nodes.ts'
import { waitFor } from '../../support/wait.ts'
import { NOT_LINUX, shell, startManaged } from './tools.ts'

const skip = NOT_LINUX

test('rabbitmqctl waits for a cluster, provisions it from any node, and stops its own', { skip }, async (t) => {
  const { nodes, folder, remove } = await planNodes(3, { ACCESS: 'open' })
  t.after(remove)
  const run = async (at: number, line: string): Promise<string> => {
    const { code, stdout, stderr } = await shell(line, nodes[at]!.env, folder)
    assert.equal(code, 0, stderr)
    return stdout
  }
  const ended = nodes[0]!.start()
  await waitFor(() => fetch(`${nodes[0]!.health}/healthz`).catch(() => null), 'the first node to answer', 60_000)
  const early = run(0, 'rabbitmqctl -t 120 add_vhost shop')
  for (const node of nodes.slice(1)) void node.start()
  await early
  await run(1, 'rabbitmqctl await_startup && rabbitmqctl add_user -- app -secret')
  await run(2, "rabbitmqctl await_startup && rabbitmqctl -p shop set_permissions app '.*' '.*' '.*'")
  await run(0, 'rabbitmqctl stop')
  assert.equal(await ended, 0)
  const url = `${nodes[1]!.amqp.replace('//', '//app:-secret@')}/shop`
  await (await waitFor(() => connect(url).catch(() => null), 'a login', 60_000)).close()
  assert.doesNotMatch(nodes.map((node) => node.log()).join(), /-secret/)
})

test("the usual script runs twice beside the variables' user", { skip }, async (t) => {
  const { node, folder } = await startManaged(t, { RABBITMQ_DEFAULT_USER: 'admin', RABBITMQ_DEFAULT_PASS: 'secret' })
  const script = `set -e
    rabbitmqctl wait --timeout 60 /var/lib/rabbitmq/mnesia/rabbit.pid
    rabbitmqctl add_user admin secret || true
    rabbitmqctl change_password admin secret
    rabbitmqctl set_user_tags admin administrator
    rabbitmqctl set_permissions -p / admin '.*' '.*' '.*'
    rabbitmqctl add_vhost shop
    rabbitmqctl set_permissions -p shop admin '.*' '.*' '.*'
    rabbitmqctl set_policy ha-all '' '{"ha-mode":"all","ha-sync-mode":"automatic"}'
    rabbitmqctl list_users | grep -q app || echo secret | rabbitmqctl add_user app
    rabbitmqctl authenticate_user app secret
    rabbitmqctl -s list_users`
  for (const _ of ['first', 'second']) {
    const { code, stdout, stderr } = await shell(script, node.env, folder)
    assert.equal(code, 0, stderr)
    assert.match(stdout, /^admin\t\[administrator\]\napp\t\[\]\n$/m)
  }
  await (await connect(`${node.amqp.replace('//', '//admin:secret@')}/shop`)).close()
})

test('rabbitmqctl changes protected users, and only their owner reads exports', { skip }, async (t) => {
  const { node, folder, port } = await startManaged(t)
  const script = `set -e
    umask 022
    rabbitmqctl -q add_user boss secret
    rabbitmqctl -q set_user_tags boss protected
    rabbitmqctl -q change_password boss other
    touch old.json
    rabbitmqctl -q export_definitions old.json
    rabbitmqadmin -H 127.0.0.1 -P ${port} -q export new.json
    stat -c %a old.json new.json`
  const { code, stdout, stderr } = await shell(script, node.env, folder)
  assert.deepEqual([code, stdout], [0, '600\n600\n'], stderr)
})

test("the node's port for health checks provisions nothing", { skip }, async (t) => {
  const { node, folder } = await startManaged(t)
  assert.match(await (await fetch(`${node.health}/rabbitmqctl?word=add_vhost&word=shop`)).text(), /^64\n/)
  assert.equal((await shell('rabbitmqctl -s list_vhosts', node.env, folder)).stdout, '/\n')
})

test('rabbitmqadmin takes the syntax of version 2, and files as people save them', { skip }, async (t) => {
  const { folder, port } = await startManaged(t)
  const save = (name: string, text: string): void =>
    writeFileSync(join(folder, name), `\ufeff${text.replaceAll('\n', '\r\n')}`)
  save('.rabbitmqadmin.conf', `[default]\nhostname = "127.0.0.1"\nport = ${port}\n\n[other]\nusername = nobody\n`)
  save('queues.json', '{\n"queues": [{"name": "imported", "durable": true}]\n}\n')
  const ends = '--source shop --destination-type queue --destination mail --routing-key a.#'
  for (const [line, code, output] of [
    ['vhosts declare --name são', 0, /^$/],
    ['declare user --name app --password "p=w" --tags management', 0, /^$/],
    ['--vhost são declare permissions --user app --configure ".*" --write ".*" --read ".*"', 0, /^$/],
    ['-u app -p p=w -V são queues declare --name mail --type quorum --durable true', 0, /^$/],
    ['--username app --password p=w declare queue --name mail', 65, /Access refused/],
    ['declare user --name boss --password pw --tags administrator', 0, /^$/],
    ['-u boss -p pw declare queue --name mail', 65, /Access refused.*no permissions in vhost/],
    ['-V são declare exchange --name=shop --type=topic', 0, /^$/],
    [`-V são exchanges bind ${ends}`, 0, /^$/],
    ['-V são publish message -e shop -k a.b -m hello', 0, /^Message published\n$/],
    ['-V são --non-interactive queues list', 0, /^mail\t1\n$/],
    ['-V são get messages -q mail', 0, /hello/],
    [`-V são bindings delete ${ends}`, 0, /^$/],
    [`-V são bindings delete ${ends}`, 65, /Not found/],
    [`-V são bindings delete ${ends} --idempotently`, 0, /^$/],
    [`-V são policies declare --name p --pattern ^m --apply-to queues --definition '{"max-length": 3}'`, 0, /^$/],
    ['-V são definitions import_into_vhost --file queues.json', 0, /^$/],
    ['-V são definitions import_into_vhost --stdin <queues.json', 0, /^$/],
    ['definitions import --stdin', 65, /the standard input: it is empty/],
    ['definitions import --stdin </dev/zero', 65, /larger than the limit/],
    ['definitions export', 0, /"imported"/],
    ['queues declare --name a --durabel true', 2, /"durabel" is not recognised/],
    ['queues declare --name a --arguments {', 2, /"arguments" is not JSON/],
    ['definitions import --file missing.json', 65, /no such file/],
    ['shovels list_all', 1, /does not have "shovels/],
    ['-N missing list queues', 1, /no section \[missing\]/],
  ] as const) {
    const outcome = await shell(`rabbitmqadmin ${line}`, { HOME: folder }, folder)
    assert.equal(outcome.code, code, `${line}: ${outcome.stderr}`)
    assert.match(outcome.stdout + outcome.stderr, output, line)
  }
})

test('the connections and consumers are listed, wherever the options stand', { skip }, async (t) => {
  const { node, folder } = await startManaged(t)
  const ctl = async (line: string): Promise<string> => (await shell(`rabbitmqctl ${line}`, node.env, folder)).stdout
  await ctl('--description status add_vhost shop')
  await ctl("set_permissions -p shop guest '.*' '.*' '.*'")
  const connection = await connect(`${node.amqp}/shop`)
  const channel = await connection.createChannel()
  await channel.assertQueue('mail')
  await channel.prefetch(7)
  await channel.consume('mail', () => {}, { consumerTag: 'first' })
  assert.match(
    await ctl('-q list_connections'),
    /^user\tpeer_host\tpeer_port\tstate\nguest\t127.0.0.1\t\d+\trunning\n$/,
  )
  assert.match(await ctl('-s list_consumers -p shop'), /^mail\t\S+ \(1\)\tfirst\ttrue\t7\n$/)
  assert.match(await ctl('-s list_channels'), /^\S+ \(1\)\tguest\t1\t0\n$/)
  assert.equal(await ctl('-s list_consumers'), '')
  assert.equal(await ctl('-s -p shop list_queues name consumers'), 'mail\t1\n')
  await connection.close()
})

test('what needs no node in RabbitMQ needs none here, and a probe starts no Node', { skip }, async (t) => {
  const { nodes, folder, remove } = await planNodes(1)
  t.after(remove)
  const run = (line: string) => shell(line, { ...nodes[0]!.env, AMQP_RABBITMQ_VERSION: '4.1' }, folder)
  const fits = (text: string, algorithm: string): boolean =>
    hasPassword({ hash: { algorithm, bytes: Buffer.from(text, 'base64') } }, 'sé cret')
  const [banner, hash = ''] = (await run("rabbitmqctl hash_password 'sé cret'")).stdout.split('\n')
  assert.deepEqual([banner, fits(hash, 'sha256')], ['Will hash password ...', true])
  assert.ok(
    fits((await run("echo 'sé cret' | rabbitmqctl -q hash_password --hashing-algorithm SHA-512")).stdout, 'sha512'),
  )
  assert.equal(
    (await run('rabbitmqctl force_boot && rabbitmqctl --version && rabbitmq-plugins version')).stdout,
    '4.1.0\n4.1.0\n',
  )
  assert.match((await run('rabbitmqctl help')).stdout, /^hash_password$/m)
  assert.match((await run('rabbitmqctl ping --help')).stdout, /^Usage: rabbitmqctl ping/)
  for (const line of ["hash_password ''", 'encode a b']) assert.equal((await run(`rabbitmqctl ${line}`)).code, 64, line)
  writeFileSync(join(folder, 'node'), '#!/bin/sh\nexit 99\n', { mode: 0o755 })
  for (const line of ['ping', '-q check_running', '-n rabbit@a -t10 --quiet status', 'list_queues name'])
    assert.equal((await run(`PATH=${folder}:$PATH rabbitmqctl ${line}`)).code, 69, line)
})
