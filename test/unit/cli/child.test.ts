/** One run of a command of `work` or `serve`: its streams, its output, and its end. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { describe, test } from 'node:test'
import { runChild } from '../../../src/cli/child/run.ts'
import { Payload } from '../../../src/protocol/payload/payload.ts'
import { hasEnded, pidOf, writeScript } from '../../support/scripts.ts'
import { waitFor } from '../../support/wait.ts'

function run(
  command: string[],
  { input = 'in', signal = AbortSignal.timeout(40_000), warnings = [] as string[] } = {},
) {
  return runChild(command, input, { env: { 'odd.name': 'kept' }, signal, warn: (text) => warnings.push(text) })
}
const sh = (script: string): string[] => ['sh', '-c', script]
const utf16 = (text: string): Buffer => Buffer.from(`\ufeff${text}`, 'utf16le')

describe('a command', { concurrency: true }, () => {
  test('opens its streams by name, also after all input was written', async () => {
    for (const script of ['sleep 0.1; cat /dev/stdin', 'cat >/dev/stdout', ': >/dev/stderr; cat /dev/fd/0 | tr a a'])
      assert.equal(await run(sh(script)), 'in', script)
  })

  test('reads large input or leaves it, gets SIGPIPE, and has its whole environment', async (t) => {
    const input = 'x'.repeat(900_000)
    assert.equal(await run(['cat'], { input }), input)
    assert.equal(await run(['true'], { input }), undefined)
    assert.equal(await run(sh('while :; do echo y; done | head -n 1')), 'y')
    assert.equal(await run(['printenv', 'odd.name']), 'kept')
    assert.equal(await run([writeScript(t, 'cat\n')]), 'in')
    await assert.rejects(run(sh('echo why; exit 1')), /exit code 1: why$/)
    await assert.rejects(run(['yes']), /more than 1 MiB/)
    await assert.rejects(run(sh('kill -9 $$')), /was ended by SIGKILL$/)
  })

  for (const [kind, child] of [
    ['obeys', 'sh -c'],
    ['ignores SIGTERM', `sh -c 'trap "" TERM; exec "$@"' - sh -c`],
    ...(process.platform === 'linux' ? [['has a group of its own', 'timeout 90 sh -c']] : []),
  ])
    test(`does not count if it is interrupted, and loses a child that ${kind}`, async (t) => {
      const background = `${child} 'echo $$ >$0.pid; exec sleep 90' $0 >/dev/null 2>&1 &`
      const script = writeScript(t, `trap 'exit 0' TERM; echo first half; ${background} wait`)
      const ending = new AbortController()
      const running = run([script], { signal: ending.signal })
      const pid = await pidOf(t, script)
      ending.abort(new Error('the lease is lost'))
      await assert.rejects(running, /was interrupted: the lease is lost$/)
      await hasEnded(pid)
    })

  test('ends before its daemon, which can go on printing', async (t) => {
    const daemon = 'until [ -e $0.go ]; do sleep 0.1; done; head -c 2000000 /dev/zero && : >$0.done'
    const script = writeScript(t, `(${daemon}) & echo $! >$0.pid; echo ok`)
    const warnings: string[] = []
    const [output] = await Promise.all([run([script], { warnings }), pidOf(t, script)])
    assert.equal(output, 'ok')
    assert.match(warnings.join(), /in the background/)
    writeFileSync(`${script}.go`, '')
    await waitFor(() => existsSync(`${script}.done`), 'the daemon')
  })

  test('leaves nothing behind if it fails', async (t) => {
    const script = writeScript(t, 'sleep 90 >/dev/null 2>&1 & echo $! >$0.pid; exit 127')
    await assert.rejects(run([script]), { exitCode: 127 })
    await hasEnded(await pidOf(t, script))
  })

  test('leaves no other process group behind if it fails', { skip: process.platform !== 'linux' }, async (t) => {
    const script = writeScript(t, 'set -m; sleep 90 >/dev/null 2>&1 & echo $! >$0.pid; exit 1')
    await assert.rejects(run(['bash', script]), { exitCode: 1 })
    await hasEnded(await pidOf(t, script))
  })

  test('fails with the cause that stands above a stack trace', async (t) => {
    t.mock.method(process.stderr, 'write', () => true)
    const script = writeScript(t, `console.error('noise\\n'.repeat(9999)); require('fs').readFileSync('/no/such')`)
    await assert.rejects(run([process.execPath, script]), { message: /^(?=.{0,1024}$).*Error: ENOENT: no such file/ })
  })

  const outputs: [name: string, printed: string | Buffer, expected: unknown, warning?: RegExp][] = [
    ['a commit', '4839e21\n', '4839e21'],
    ['a version', '1.10\r\n', '1.10'],
    ['a huge exponent', '12e4567\n', '12e4567'],
    ['a small float', '1e-05\n', new Payload('1e-05')],
    ['a count', '   42\n', new Payload('42')],
    ['a float', '21.0\n', new Payload('21.0')],
    ['a long integer', '9007199254740993', new Payload('9007199254740993')],
    ['UTF-16LE', utf16('{"name":"João"}\r\n'), new Payload('{"name":"João"}')],
    ['UTF-16BE', utf16('João\r\n').swap16(), 'João'],
    ['bytes that begin like UTF-16', utf16('\0\u0001'), utf16('\0\u0001')],
    ['Latin-1', Buffer.from('["ã"]', 'latin1'), Buffer.from('["ã"]', 'latin1'), /not UTF-8/],
    ['NaN', '{"mean": NaN}\n', '{"mean": NaN}', /counts as text/],
    ['two values', '{}\n{}\n', '{}\n{}', /counts as text/],
  ]
  for (const [name, printed, expected, warning = /^$/] of outputs)
    test(`prints ${name}`, async (t) => {
      const warnings: string[] = []
      assert.deepEqual(await run(['cat', writeScript(t, printed)], { warnings }), expected)
      assert.match(warnings.join(), warning)
    })

  const flawed: [name: string, text: string | Buffer, cause: RegExp][] = [
    ['crlf', '#!/bin/sh\r\ncat\r\n', /line ends/],
    ['crlf-env', '#!/usr/bin/env node\r\n', /line ends/],
    ['crlf-option', '#!/bin/sh -e\r\ncat\r\n', /line ends/],
    ['crlf-bare', 'cat\r\n', /line ends/],
    ['marked', '\ufeff#!/usr/bin/env node\nf(1)\n', /byte order mark/],
    ['wide', utf16('#!/bin/sh\n'), /UTF-16/],
    ['missing', '#!/no/such/shell\n', /interpreter "\/no\/such\/shell"/],
    ['missing-env', '#!/usr/bin/env no-such-shell\n', /interpreter "no-such-shell"/],
    ['bare.py', 'print(1)\n', /does not begin with #!/],
  ]
  for (const [name, text, message] of flawed)
    test(`names the flaw of the script ${name}`, (t) =>
      assert.rejects(run([writeScript(t, text, name)]), { message, exitCode: null }))
})
