import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogFormatter } from '../../../src/platform/logger/formatter.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { byMessage, type LogRecord } from '../../../src/platform/logger/phrases.ts'
import { told } from '../../../src/protocol/log-messages.ts'
import type { Rank } from '../../../src/protocol/replica.ts'

const records: LogRecord[] = []
const write = (line: string): void => void records.push(JSON.parse(line))
const logger = createLogger({ logLevel: 'info', logFormat: 'json' }, 'test', { write })

/** The sentences for what was logged since the last call. */
function sentences(): string[] {
  const formatter = new LogFormatter()
  return records.splice(0).flatMap((record) => formatter.format(record, null, 80).map(({ text }) => text))
}

test('a message of the table becomes its sentence, also if only its ending is fixed', () => {
  logger.tell('info', 'created a channel', { channel: 'samba' })
  logger.tell('info', 'data/server-2 is loaded', { rank: 2 as Rank, instance: 'a', position: 7 })
  logger.tell('info', 'RabbitMQ works again', {})
  logger.tell('info', 'data is in use; waiting for it to end', {})
  assert.deepEqual(sentences(), [
    'created #samba',
    'server 2: data/server-2 is loaded, up to position 7',
    'RabbitMQ works again',
    'data is in use; waiting for it to end',
  ])
})

test('the compiler refuses a writer that would lose or spoil a sentence', () => {
  // @ts-expect-error the message is reworded
  logger.tell('info', 'made a channel', { channel: 'samba' })
  // @ts-expect-error the ending is reworded
  logger.tell('info', 'RabbitMQ works once more', {})
  // @ts-expect-error the field is renamed
  logger.tell('info', 'created a channel', { name: 'samba' })
  // @ts-expect-error the core is checked in the same way
  const { text, fields } = told('info', 'a majority is back', {})
  logger.info(fields, text)
  assert.deepEqual(sentences(), ['created #undefined'])
})

test('the compiler refuses a reader that would lose or spoil a sentence', () => {
  const record = { msg: 'created a channel', channel: 'samba' }
  // @ts-expect-error the message is reworded
  assert.equal(byMessage({ 'made a channel': () => 'made' })(record, 80, null), null)
  // @ts-expect-error the field is renamed
  assert.deepEqual(byMessage({ 'created a channel': ({ name }) => `#${name}` })(record, 80, null), ['#undefined'])
})

test('a warning that lacks the fields of its sentence is told plainly', () => {
  logger.warn({ process: 'ref' }, 'ended unexpectedly')
  assert.deepEqual(sentences(), ['ended unexpectedly (process: ref)'])
})
