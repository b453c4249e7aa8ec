import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from '../../../src/platform/config/config.ts'
import { LogFormatter } from '../../../src/platform/logger/formatter.ts'
import { createLogger } from '../../../src/platform/logger/logger.ts'
import { recentLog } from '../../../src/platform/logger/recent-log.ts'

function logged(env: Record<string, string>): string[] {
  const lines: string[] = []
  const config = loadConfig({ LOG_LEVEL: 'debug', ...env })
  const logger = createLogger(config, 'server', { write: (line) => lines.push(line) }, () => 7)
  recentLog.clear()
  logger.tell('info', 'said', { id: 'a', user: 'ana', channel: 'samba', text: 'hunter2', event_clock: 5 })
  logger.debug({ channel: 'samba', message: 'hunter2' }, 'published')
  logger.debug({ link: 'server>broker', message: '00ff' }, 'sent')
  logger.warn({ wrong: 'the body is not JSON: "{"text": hunter2"' }, 'a request could not be read')
  return lines
}

test('with LOG_TEXTS=1, the log has the texts of messages, until the kept records are cleared', () => {
  assert.equal(logged({ LOG_TEXTS: '1' }).filter((line) => line.includes('hunter2')).length, 3)
  assert.match(JSON.stringify(recentLog.read()), /hunter2/)
  recentLog.clear()
  assert.deepEqual(recentLog.read(), [])
})

test('the default leaves the texts out of the output and the kept records, and nothing else', () => {
  const lines = logged({})
  assert.doesNotMatch(JSON.stringify([lines, recentLog.read()]), /hunter2/)
  const [said, , sent] = lines.map((line) => JSON.parse(line))
  assert.equal(new LogFormatter().format(said, null, 80)[0]!.text, 'clock 5  #samba  ana')
  assert.deepEqual([sent.message, sent.clock], ['00ff', 7])
})
