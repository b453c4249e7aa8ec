/** The decoder for text that people provide, and the key files that it reads. */
import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, test } from 'node:test'
import { LamportChecker } from '../../../src/cli/commands/course/lamport/check.ts'
import { readLog } from '../../../src/cli/commands/course/lamport/lamport.ts'
import { clusterKeyFile, makeClusterKey, readClusterKey } from '../../../src/platform/keys/cluster-key.ts'
import { formatKeyFile, readKeyFile } from '../../../src/platform/keys/key-file.ts'
import { decodeLines, decodeText } from '../../../src/platform/text/decode.ts'

const folder = mkdtempSync(join(tmpdir(), 'compasso-decode-'))
after(() => rmSync(folder, { recursive: true, force: true }))

const SAVED: Record<string, (text: string) => Buffer> = {
  'UTF-8': (text) => Buffer.from(text),
  'UTF-8 with a mark': (text) => Buffer.from(`\ufeff${text}`),
  'UTF-16LE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'UTF-16BE': (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
}

async function linesOf(pieces: Iterable<Buffer>, maxBytes = 1000): Promise<string[]> {
  const lines: string[] = []
  for await (const line of decodeLines(Readable.from(pieces), 'in', { maxBytes })) lines.push(line)
  return lines
}

for (const [name, save] of Object.entries(SAVED)) {
  test(`${name} gives the same lines, however the bytes are cut`, async () => {
    // In UTF-16, the characters of the fourth line contain the bytes of line ends.
    const bytes = save('olá 🎵\r\n\r\n bom dia \r上\u0d0a\n\ufeffa\ufffdb\nfim')
    const lines = ['olá 🎵', '', ' bom dia ', '上\u0d0a', 'a\ufffdb', 'fim']
    assert.equal(decodeText(bytes, 'in'), lines.join('\n'))
    assert.deepEqual(await linesOf([...bytes].map((byte) => Buffer.of(byte))), lines)
    for (let at = 0; at < bytes.length; at++)
      assert.deepEqual(await linesOf([bytes.subarray(0, at), bytes.subarray(at)]), lines)
  })

  test(`the limit of a line in ${name} counts bytes of UTF-8`, async () => {
    assert.deepEqual(await linesOf([save('abcdef')], 6), ['abcdef'])
    await assert.rejects(linesOf([save('ééé\nééé!\n')], 6), /in, line 2: it is longer than the limit of 6 bytes/)
  })

  test(`key files and logs are read from ${name}`, async () => {
    const keys = join(folder, name)
    makeClusterKey(keys)
    const { credentials } = readClusterKey(keys)
    writeFileSync(clusterKeyFile(keys), save(readFileSync(clusterKeyFile(keys), 'utf8')))
    assert.deepEqual(readClusterKey(keys).credentials, credentials)
    const file = { broker: ['tcp://a:1'], proxy: ['tcp://a:2'], credentials }
    writeFileSync(join(keys, 'ana.key'), save(formatKeyFile('ana', file).replaceAll('\n', '\r\n')))
    assert.deepEqual(readKeyFile(join(keys, 'ana.key')), file)
    assert.equal(await readLog(Readable.from([save('{"a":1}\r\n{"a":2}\r\n')]), '', new LamportChecker(0)), 2)
  })
}

const REFUSED: [what: string, bytes: Buffer, message: RegExp][] = [
  ['Latin-1', Buffer.from('one\r\nolá coração\r\n', 'latin1'), /^in, line 2: it is not UTF-8, but perhaps Latin-1/],
  ['a character that is cut off', Buffer.from('olá').subarray(0, 3), /^in, line 1: it is not UTF-8/],
  ['UTF-16 without a mark', Buffer.from('hi\r\n', 'utf16le'), /^in, line 1: it is not UTF-8.*UTF-16/],
  ['UTF-16 after UTF-8', Buffer.from('A=1\nB\0=\x002\0'), /^in, line 2: it is not UTF-8/],
  ['half a unit of UTF-16', Buffer.of(0xff, 0xfe, 0x61, 0, 0x62), /^in, line 1: it is not UTF-8/],
  ['half a surrogate pair', Buffer.from('\ufeffa\n\ud83c', 'utf16le'), /^in, line 2: it is not UTF-8/],
  ['UTF-32', Buffer.of(0xff, 0xfe, 0, 0, 0x61, 0, 0, 0), /^in, line 1: it is not UTF-8/],
]
for (const [what, bytes, message] of REFUSED)
  test(`${what} is refused with the line and the cause`, async () => {
    assert.throws(() => decodeText(bytes, 'in'), { message })
    await assert.rejects(linesOf([...bytes].map((byte) => Buffer.of(byte))), { message })
  })

test('an unterminated line is not read far beyond the limit', async () => {
  let pieces = 0
  function* endless(): Generator<Buffer> {
    for (; ; pieces++) yield Buffer.alloc(65_536, 'x')
  }
  await assert.rejects(linesOf(endless(), 65_536), /line 1: it is longer than the limit of 65536 bytes/)
  assert.ok(pieces < 40, `${pieces}`)
})

test('a log may have invalid bytes in the lines of other programs', async () => {
  const read = (text: string) => readLog(Readable.from([Buffer.from(text, 'latin1')]), '', new LamportChecker(0))
  assert.equal(await read('olá\n{"a":1}\n'), 1)
})
