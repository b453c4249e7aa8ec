/**
 * The command line in a real terminal of 80×24: menu, prompt, tables, and Ctrl-C at any moment. A test types only when the
 * prompt is in the last line, and waits only for text that no earlier step has left on the screen.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdirSync, openSync, read, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { compasso, PROGRAM } from '../../support/clients/command.ts'
import { hasNoTmux, openTerminal, SMALL, type Terminal } from '../../support/clients/terminal.ts'
import { type Cluster, startCluster } from '../../support/cluster/cluster.ts'
import { freeOffset } from '../../support/cluster/ports.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const skip = hasNoTmux()
let cluster: Cluster
let env: Record<string, string> = {}

before(async () => {
  if (skip !== false) return
  cluster = await startCluster({ servers: 1 })
  await cluster.ready
  env = { PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir, PROGRAM }
  await compasso(['channel', 'choro'], env)
})
after(() => cluster?.stop())

const CHOICE = /^Your choice .*\):$/
const PROMPT = /@compasso>$/

/** When the command has ended, the shell prints its exit code, and `-echo` if it has left the terminal in raw mode. */
const start = (terminal: Terminal, args: string): Promise<void> =>
  terminal.run(`node "$PROGRAM" ${args}; echo "code $? $(stty -a | grep -Eow -- '-?echo')"`)
const ends = (terminal: Terminal, code: number): Promise<void> => terminal.shows(`code ${code} echo`)

test('the menu discards a wrong answer, keeps results visible, and offers names by number', { skip }, async (t) => {
  const terminal = openTerminal(t, env, SMALL)
  await start(terminal, 'menu --user ana')
  await terminal.answer(CHOICE, 'chart')
  await terminal.shows('type a number from 0 to 7')
  await terminal.answer(CHOICE, '1')
  await terminal.answer(/^a: the first number.*:$/, 'ten')
  await terminal.shows('must be a number, got "ten"')
  await terminal.answer(/^a: the first number.*:$/, '10')
  await terminal.answer(/^b: the second number/, '5')
  await terminal.shows(/\nresult: 15\nYour choice .*$/)
  await terminal.answer(CHOICE, 'music')
  await terminal.answer(CHOICE, 'play')
  await terminal.asks(/^track: a number/)
  const [, track] = /^ {3}1 (\S+)/m.exec(terminal.screen())!
  await terminal.answer(/^track: a number/, '1')
  await terminal.answer(CHOICE, 'top')
  await terminal.shows(new RegExp(`\nplays +id .*\n +1 +${track} `))
  await terminal.answer(CHOICE, '0')
  await terminal.answer(CHOICE, 'sum')
  await terminal.asks(/^a: the first number/)
  terminal.press('Escape')
  await terminal.answer(CHOICE, '')
  await ends(terminal, 0)
})

test('Ctrl-C ends a question, listening, tail and status --watch', { skip }, async (t) => {
  const terminal = openTerminal(t, env, SMALL)
  const interrupt = async (): Promise<void> => {
    terminal.press('C-c')
    await ends(terminal, 130)
    assert.doesNotMatch(terminal.screen(), / at .*\.js/)
  }
  await start(terminal, 'menu --user ana')
  await terminal.asks(CHOICE)
  await interrupt()
  await start(terminal, 'menu --user ana')
  await terminal.answer(CHOICE, 'chat')
  await terminal.answer(CHOICE, 'listen')
  await terminal.answer(/^channel: a number/, '1')
  await terminal.shows('listening to choro; Enter ends')
  await compasso(['publish', 'choro', 'heard', 'by', 'ear', '--user', 'rui'], env)
  await terminal.shows('rui: heard by ear')
  await interrupt()
  await start(terminal, 'tail choro')
  await terminal.shows('listening to choro; Ctrl-C ends')
  await compasso(['publish', 'choro', 'live \u001b[2J\u001b[H', '--user', 'rui'], env)
  await terminal.shows('rui: live \\u001b[2J\\u001b[H')
  await interrupt()
  await start(terminal, 'status --watch 0.2')
  await terminal.shows(/server-1@\d+ +\d+ +serving .* [0-9a-f]{8}$/m)
  await interrupt()
})

test('the prompt completes names, survives errors and Ctrl-C, and remembers its lines', { skip }, async (t) => {
  const terminal = openTerminal(t, { ...env, HOME: temporaryFolder(t) }, SMALL)
  const completes = async (text: string, line: RegExp): Promise<void> => {
    terminal.write(text)
    // A Tab that arrives together with other keys counts as pasted text.
    await terminal.asks(new RegExp(`${text}$`))
    terminal.press('Tab')
    await terminal.asks(line)
  }
  await start(terminal, '')
  await terminal.answer(PROMPT, 'login eva')
  await terminal.asks(/^eva@compasso>$/)
  await completes('pub', /> publish$/)
  await completes('ch', /> publish choro$/)
  terminal.type("it's late -- -wow")
  await terminal.answer(PROMPT, 'call summ 1 2')
  await terminal.shows('did you mean sum?')
  await terminal.answer(PROMPT, 'tail choro --from 0')
  await terminal.shows("eva: it's late")
  terminal.press('C-c')
  await terminal.answer(PROMPT, 'publish choro without end -n 1000000 --json')
  await terminal.shows('"status":"OK"')
  terminal.press('C-c')
  await terminal.shows('compasso: interrupted')
  await terminal.answer(PROMPT, 'npx compasso call sum 40 2')
  await terminal.shows('result: 42')
  await terminal.asks(PROMPT)
  terminal.press('C-d')
  await ends(terminal, 0)
  // Under npx too, another process stands between the shell and the prompt.
  await terminal.run(`sh -c 'node "$PROGRAM"; exit'`)
  await terminal.asks(PROMPT)
  terminal.press('Up')
  await terminal.asks(/call sum 40 2$/)
  terminal.press('C-z')
  await terminal.answer(/^\$$/, 'fg')
  await terminal.answer(/call sum 40 2$/, '0')
  await terminal.shows('result: 60')
})

test('a table that is wider than the terminal breaks its cells between words', { skip }, async (t) => {
  const terminal = openTerminal(t, env, SMALL)
  await start(terminal, 'catalog lua')
  await ends(terminal, 0)
  assert.match(terminal.screen(), /^id +title +artist +genre +year +length$/m)
  assert.match(terminal.screen(), /^lua-de-papel .* Dona Iara do .* 2:58\n +Salgueiro$/m)
})

test('a long export shows a progress bar, and Ctrl-C leaves no partial file', { skip }, async (t) => {
  const data = temporaryFolder(t)
  mkdirSync(join(data, 'server-1'))
  const lines = Array.from({ length: 400_000 }, (_, index) => `{"n":${index + 1},"user":"ana","message":"something"}\n`)
  writeFileSync(join(data, 'server-1', 'publications.jsonl'), lines.join(''))
  const file = join(data, 'all.jsonl')
  // The partial file is a pipe that the test empties slowly, so that the export cannot end before Ctrl-C.
  execFileSync('mkfifo', [`${file}.part`])
  const pipe = openSync(`${file}.part`, constants.O_RDONLY | constants.O_NONBLOCK)
  const reading = setInterval(() => read(pipe, Buffer.alloc(32_768), 0, 32_768, null, () => {}), 50)
  t.after(() => {
    clearInterval(reading)
    closeSync(pipe)
  })
  const terminal = openTerminal(t, env, SMALL)
  await start(terminal, `logs export ${file} --data ${data}`)
  await terminal.shows(/exporting {2}█*░+ {2}\d+ %/)
  terminal.press('C-c')
  await ends(terminal, 130)
  assert.deepEqual(readdirSync(data), ['server-1'])
})

test('Enter shows the addresses again, and typing does not stop a cluster in the background', { skip }, async (t) => {
  let pid = 0
  // Registered first, so that the cluster has ended before its folder is removed.
  t.after(async () => {
    if (pid === 0) return
    for (const signal of ['SIGTERM', 'SIGCONT']) process.kill(pid, signal)
    await terminal.shows('all processes have stopped')
  })
  const size = { REPLICAS: '1', BOTS: '0' }
  const own = { ...size, PORT_OFFSET: String(await freeOffset(size)), DATA_DIR: temporaryFolder(t), PROGRAM }
  const terminal = openTerminal(t, own, { columns: 80, rows: 100 })
  await terminal.run('node "$PROGRAM" start &')
  await terminal.shows('Enter shows this again')
  pid = Number(/\[1\] (\d+)/.exec(terminal.screen())![1])
  // While the shell sleeps, the second line waits in the terminal, where a careless reader would try to take it.
  terminal.type('sleep 1')
  terminal.type('jobs; fg')
  await terminal.shows(/^\[1\]\+ +Running .*\n[\s\S]*^node "\$PROGRAM" start$/m)
  terminal.press('Enter')
  await terminal.shows(/Enter shows this again[\s\S]*requests +tcp:[\s\S]*Enter shows this again/)
})
