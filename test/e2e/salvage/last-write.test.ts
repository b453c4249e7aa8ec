/** A real node after a power cut and damage to its last confirmed write (N9 to N12 in src/maintenance/salvage/README.md). */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import amqp from 'amqplib'
import { connect } from '../../../src/client/client.ts'
import type { Discard } from '../../../src/protocol/discards.ts'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'
import { run } from './sample.ts'

const pathsIn = (folder: string, ending: string): string[] =>
  readdirSync(folder).flatMap((name) => (name.endsWith(ending) ? join(folder, name) : []))

/** Kills the node, and finds this text in its journal. */
async function killAfter(node: TestNode, text: string) {
  await node.end('SIGKILL')
  const server = join(node.config.dataDir, 'server-1')
  const path = pathsIn(join(server, 'private'), '.wal').find((one) => readFileSync(one).includes(text))!
  const journal = readFileSync(path)
  return { server, path, journal, at: journal.indexOf(text) }
}

/** Kills the node, and takes the write with this text out of its journal, but not out of its public files. */
async function revertAfter(node: TestNode, text: string): Promise<void> {
  const { path, journal, at } = await killAfter(node, text)
  writeFileSync(path, journal.fill('\n', journal.indexOf('\n', journal.lastIndexOf('{"commit":', at))))
}

/**
 * Kills the node, and leaves its folder as a power cut does just after the write with this text: no later group is in
 * the journal, and its lines are not in the public files. Two bits of the text are flipped.
 * @returns the position of its line
 */
async function cutPowerAfter(node: TestNode, text: string): Promise<number> {
  const { server, path, journal, at } = await killAfter(node, text)
  journal[at + text.length]! ^= 3
  writeFileSync(path, journal.fill('\n', journal.indexOf('\n', journal.indexOf('{"commit":', at))))
  const publications = readFileSync(join(server, 'publications.jsonl'), 'utf8')
  const { n } = JSON.parse(publications.split('\n').find((line) => line.includes(text))!)
  const header = journal.toString('latin1', journal.lastIndexOf('{"events":', at))
  const firstClock = Number(/"clock":(\d+)/.exec(header)![1])
  for (const file of pathsIn(server, '.jsonl')) {
    const lines = [...readFileSync(file, 'latin1').matchAll(/^\{"n":\d+,"clock":(\d+)/gm)]
    const first = lines.find(([, clock]) => Number(clock) >= firstClock)
    if (first !== undefined) truncateSync(file, first.index)
  }
  return n
}

test('a node starts without its damaged last write, names it, and keeps it until an erasure', async (t) => {
  const { nodes, start, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  const discards = async (): Promise<Discard[]> => JSON.parse(await run(node, 'damage', '--json')).discards ?? []
  await start()
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  await client.queue('mail').set()
  const kept = await client.queue('mail').add('the whole job')

  t.diagnostic('an ordinary kill leaves nothing')
  await node.end('SIGKILL')
  await start()
  assert.equal(await run(node, 'damage'), 'No line was lost to damage.\n')

  await client.queue('mail').add('the-last-job and its end')
  const n = await cutPowerAfter(node, 'the-last-job')
  await start()
  const named = new RegExp(`"mail", at positions from ${n} to at least ${n}\\. They were either never confirmed`)
  assert.match(node.log(), named)
  assert.match(await run(node, 'damage'), named)
  const { jobs } = await client.call('queue.jobs', { queue: 'mail' })
  assert.deepEqual(
    jobs.map((job) => job.n),
    [kept.n],
  )
  const { findings } = JSON.parse(await run(node, 'doctor', '--json')) as { findings: Record<string, string>[] }
  assert.deepEqual(
    findings.filter(({ found }) => /discarded|damage/.test(found!)).map(({ state }) => state),
    ['ok'],
  )

  t.diagnostic('a message of an AMQP queue')
  const connection = await amqp.connect(node.amqp)
  connection.on('error', () => {})
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('letters')
  channel.sendToQueue('letters', Buffer.from('the-last-letter and its end'), { persistent: true })
  await channel.waitForConfirms()
  // This makes the node write the lines that it has deferred.
  await run(node, 'status')
  const letter = await cutPowerAfter(node, 'the-last-letter')
  await start()
  const [ofJob, ofLetter] = await discards()
  assert.deepEqual([ofLetter!.names, ofLetter!.last], [['letters'], letter])
  assert.match(readFileSync(join(ofJob!.folder, 'journal-end'), 'utf8'), /the-last-job/)

  await run(node, 'erase', '--channel', 'mail', '--yes', '--wait', '60')
  assert.deepEqual(await discards(), [])
  assert.ok(!existsSync(ofJob!.folder))
})

test('doctor warns of a stored write that the journal has lost, until its folder is deleted', async (t) => {
  const { nodes, start, remove } = await planNodes(1)
  t.after(remove)
  const node = nodes[0]!
  await start()
  const client = connect({ broker: node.broker })
  t.after(() => client.close(0))
  await client.queue('mail').set()
  await client.queue('mail').add('the-reverted-job')
  await revertAfter(node, 'the-reverted-job')
  await start()
  assert.match(await run(node, 'damage'), /"mail".*They had been stored, and are lost/)
  const remedies = async (): Promise<string[]> => {
    const { findings } = JSON.parse(await run(node, 'doctor', '--json')) as { findings: Record<string, string>[] }
    return findings.filter(({ found }) => /lost stored writes.*"mail"/.test(found!)).map(({ next }) => next!)
  }
  const folder = /delete (.+), which/.exec((await remedies())[0]!)![1]!
  assert.match(readFileSync(join(folder, 'publications.jsonl.damaged'), 'utf8'), /the-reverted-job/)
  rmSync(folder, { recursive: true })
  assert.deepEqual(await remedies(), [])
})
