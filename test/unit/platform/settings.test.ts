/** Settings as people write them, in `.env` and in the environment. */

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, test } from 'node:test'
import { packageFile } from '../../../src/platform/base/installation.ts'
import {
  type Config,
  envWarnings,
  loadConfig,
  readEnvironment,
  VARIABLE_NAMES,
} from '../../../src/platform/config/config.ts'
import { readEnvFile } from '../../../src/platform/config/env-file.ts'

const checkout = join(import.meta.dirname, '../../../..')
const root = realpathSync(mkdtempSync(join(tmpdir(), 'compasso-settings-')))
after(() => rmSync(root, { recursive: true, force: true }))
for (const name of VARIABLE_NAMES) delete process.env[name]
const home = join(root, 'home')
process.env.HOME = home

/** Goes to a new folder with this `.env`. */
function enter(content: string | Buffer): void {
  process.chdir(mkdtempSync(join(root, 'work-')))
  writeFileSync('.env', content)
}

function configOf(content: string | Buffer): Config {
  enter(content)
  return loadConfig()
}

test('a .env from PowerShell or Notepad is read', () => {
  const text = '\ufeffACCESS=keys\r\nDATA_DIR=./dados\r\n'
  for (const bytes of [Buffer.from(text, 'utf16le'), Buffer.from(text)]) {
    const { access, dataDir } = configOf(bytes)
    assert.deepEqual([access, dataDir, envWarnings()], ['keys', resolve('dados'), []])
  }
})

test('Latin-1 is refused in a value, and does no harm in a comment', () => {
  assert.equal(configOf(Buffer.from('# configuração\nBOTS=0 # não\n', 'latin1')).bots, 0)
  assert.throws(() => configOf(Buffer.from('\nDATA_DIR=./ação', 'latin1')), /\.env, line 2: it is not UTF-8/)
  // Without a line end, the last letter is the beginning of a character of UTF-8.
  assert.throws(() => configOf(Buffer.from('DATA_DIR=./josé', 'latin1')), /line 1: it is not UTF-8/)
  assert.throws(() => configOf(Buffer.from('DATA_DIR="a #ç"', 'latin1')), /line 1: it is not UTF-8/)
  assert.throws(() => configOf(Buffer.from('# a\r\nACCESS=keys\r\n', 'utf16le')), /it is not UTF-8/)
})

test('the value of a plug-in keeps a # that Compose takes for a part of it', () => {
  enter(['A=pass#word # a note', 'B=#1', 'C= # a note', 'D="a#b"#c', 'export E=http://a/#b'].join('\n'))
  assert.deepEqual(readEnvFile('.env', [], {}).values, { A: 'pass#word', B: '#1', C: '', D: 'a#b', E: 'http://a/#b' })
})

const NO_FORM = 'it sets nothing, because it does not have the form NAME=value'
const WARNED: [line: string, warning: string][] = [
  ['access=keys', 'access is not a variable of Compasso; did you mean ACCESS?'],
  ['ACESS=keys', 'ACESS is not a variable of Compasso; did you mean ACCESS?'],
  ['HTTP_HOST_PROT=1', 'HTTP_HOST_PROT is not a variable of Compasso; did you mean HTTP_HOST_PORT?'],
  ['COLOUR=blue', `COLOUR is not a variable of Compasso; ${packageFile('.env.example')} lists them all`],
  ['c2VjcmV0cw==', `this is not a variable of Compasso; ${packageFile('.env.example')} lists them all`],
  ['set BOTS=0', `${NO_FORM}; did you mean BOTS=…?`],
  ['$env:BOTS=0', `${NO_FORM}; did you mean BOTS=…?`],
  ['BOTS 0', `${NO_FORM}; did you mean BOTS=…?`],
  ['AMQP_URL amqp://ana:secret@host', `${NO_FORM}; did you mean AMQP_URL=…?`],
  ['; a remark', `${NO_FORM}; a comment begins with #`],
  ['ACCESS=keys\nACCESS=open', 'it has no effect, because line 3 sets ACCESS again'],
]
for (const [line, warning] of WARNED)
  test(`the line ${JSON.stringify(line)} gets one warning`, () => {
    assert.equal(configOf(`REPLICAS=5\n${line}\n`).replicas, 5)
    assert.deepEqual(envWarnings(), [`.env, line 2: ${warning}`])
  })

test('a file that Notepad has named .env.txt gets a warning', () => {
  enter('')
  rmSync('.env')
  writeFileSync('.env.txt', 'ACCESS=keys')
  assert.deepEqual(envWarnings(), ['.env.txt is not read; did you mean .env?'])
})

test('.env.example and the variables of Compose get no warning', () => {
  assert.deepEqual(configOf(readFileSync(join(checkout, '.env.example'))), loadConfig({}))
  assert.deepEqual(envWarnings(), [])
  const used = readFileSync(join(checkout, 'docker-compose.yml'), 'utf8').match(/(?<=\$\{)\w+/g)!
  enter([...used, 'COMPOSE_PROFILES'].map((name) => `${name}=`).join('\n'))
  assert.deepEqual(envWarnings(), [])
})

const PATHS: [lines: string, path: string][] = [
  ['DATA_DIR=~/compasso', `${home}/compasso`],
  ['DATA_DIR="~/a b" # $mine', `${home}/a b`],
  ['export DATA_DIR = x', 'x'],
  ['DATA_DIR: x', 'x'],
  ["DATA_DIR='$HOME/x'", '$HOME/x'],
  ['NODE_NOTE="open\nDATA_DIR="x"', 'x'],
  ['DATA_DIR="./turma#2"', 'turma#2'],
  ['DATA_DIR=./turma #2', 'turma'],
  ['DATA_DIR=./~/x', '~/x'],
  ['NODE_NOTE="one\nDATA_DIR=no\n"', 'data'],
]
for (const [lines, path] of PATHS)
  test(`${JSON.stringify(lines)} is read as Compose reads it`, () => {
    assert.equal(configOf(lines).dataDir, resolve(path))
    assert.deepEqual(envWarnings(), [])
  })

const REFUSED: [line: string, message: RegExp][] = [
  ['DATA_DIR=./turma#2', /line 1: the # in DATA_DIR is ambiguous/],
  ['KEYS_DIR=$HOME/x', /line 1: the \$ in KEYS_DIR is not replaced; write the value in full/],
  [`MEMORY_LIMIT="\${LIMIT:-256M}"`, /line 1: the \$ in MEMORY_LIMIT/],
  ['DATA_DIR="./x', /line 1: the quotes or backslashes of DATA_DIR/],
  ['DATA_DIR="C:\\new"', /line 1: the quotes or backslashes of DATA_DIR/],
  ['DATA_DIR=“./x”', /line 1: the quotes .* straight single quotes/],
  ['SERVICES_DIR=~ana/x', /SERVICES_DIR must be a path that begins with ~\//],
]
for (const [line, message] of REFUSED) test(`${line} is refused`, () => assert.throws(() => configOf(line), message))

test('data in a folder that is literally named ~ is not silently abandoned', () => {
  enter('DATA_DIR=~/x')
  mkdirSync('~/x', { recursive: true })
  assert.throws(() => loadConfig(), /DATA_DIR.* too/)
})

test('a path does not silently include another variable, a comment or Windows syntax', () => {
  assert.throws(() => configOf('DATA_DIR=./dados ACCESS=keys'), /DATA_DIR and ACCESS are on one line/)
  const warned = [
    ['./dados // minha pasta', /a comment begins with #/],
    ['%USERPROFILE%\\dados', /of Windows/],
    ['C:/Users/ana', /of Windows/],
  ] as const
  for (const [path, warning] of warned) {
    configOf(`DATA_DIR=${path}`)
    assert.match(envWarnings().join(), warning)
  }
  assert.deepEqual([configOf('DATA_DIR=./meus dados').dataDir, envWarnings()], [resolve('meus dados'), []])
})

test('the variable of a plug-in is passed on as it is written', () => {
  enter('MY_SECRET=a$$b$c')
  assert.equal(readEnvironment().MY_SECRET, 'a$$b$c')
})

test('a password is read exactly, or is refused without showing any of it', () => {
  const read = (written: string): string | undefined => {
    enter(`RABBITMQ_DEFAULT_PASS=${written}\n`)
    return readEnvironment().RABBITMQ_DEFAULT_PASS
  }
  for (const password of ['hush#1', '#hush', 'hush$1', 'hush $a #b', 'hush"', 'hush\\n', ' hush '])
    for (const comment of ['', " # it's mine"]) assert.equal(read(`'${password}'${comment}`), password)
  for (const password of ["hush'1", 'hush"', 'hush=', 'hush\\n', 'hush 1']) assert.equal(read(password), password)
  for (const written of [
    'hush#1',
    '#hush',
    "hush'#1",
    'hush$1',
    '"hush$1"',
    '"hush\\n"',
    "'hush'1'",
    '`hush`',
    '"hush" 1',
  ])
    assert.throws(() => read(written), { message: /line 1: (?!.*hush).*single quotes/ }, written)
  for (const line of [
    "AMQP_URL='amqp://ana:12#ss@host'",
    "AMQP_URL='amqp://ana:12x#ss@host'",
    'LOG_URL=amqp://ana:12x',
  ])
    assert.throws(() => configOf(line), { message: /^\w+_URL must be (?!.*(ana|12)).*write # as %23/ }, line)
})

test('the budgets of memory follow the MEMORY_LIMIT that the configuration reads', () => {
  enter(Buffer.from("\ufeffMEMORY_LIMIT=1G\r\nexport MEMORY_LIMIT='256M' # small\r\n", 'utf16le'))
  const code = `console.log((await import('${import.meta.resolve('../../../src/platform/base/memory.js')}')).STATED_BYTES)`
  assert.equal(readEnvironment().MEMORY_LIMIT, '256M')
  assert.equal(Number(execFileSync(process.execPath, ['-e', code])), 256 << 20)
})

const SPELLINGS: [name: string, written: string, plain: string][] = [
  ['LOG_LEVEL', 'INFO', 'info'],
  ['LOG_LEVEL', 'Warning', 'warn'],
  ['ACCESS', 'Keys ', 'keys'],
  ...['false', 'No', 'OFF'].map((word): [string, string, string] => ['LAB', word, '0']),
  ...['True', 'yes', 'on'].map((word): [string, string, string] => ['LAB', word, '1']),
  ['PUBLICATION_ENVELOPE', 'true', '1'],
  ['PUBLICATION_SECONDS', 'Yes', '1'],
  ['BIND_HOST', 'localhost', '127.0.0.1'],
  ['HTTP_TRUSTED_PROXY', 'LOCALHOST', '127.0.0.1'],
  ['HTTP_HOSTS', 'a.org, b.org ,c.org,', 'a.org,b.org,c.org'],
  ['HTTP_CORS_ORIGIN', 'HTTPS://Example.org:443/', 'https://example.org'],
  ['BROKER_ROUTES', 'mean = 5566, sum=5567', 'mean=5566,sum=5567'],
  ['BROKER_URL', 'TCP://a:1/ b:2', 'tcp://a:1,tcp://b:2'],
  ['REF_URL', 'ref:5559', 'tcp://ref:5559'],
  ['LOG_URL', 'ETCD://a, b/', 'etcd://a,b'],
  ['AMQP_URL', 'AMQP://Ana:Pass@host', 'amqp://Ana:Pass@host'],
  ['CLOCK_SKEW_MS', '1:+5 2:-3', '1:+5,2:-3'],
  ['BOT_RATE', '0,5', '0.5'],
  ['BOTS', '0\r', '0'],
]
for (const [name, written, plain] of SPELLINGS)
  test(`${name}=${JSON.stringify(written)} means ${plain}`, () => {
    assert.deepEqual(loadConfig({ [name]: written }), loadConfig({ [name]: plain }))
  })

test('a wrong KEY_FILE is refused with the cause', () => {
  enter('KEY_FILE=ana.key')
  const causes = { '': /KEY_FILE: ana\.key .*it is empty/, '{"a": 1,}': /not valid JSON/, '{}': /missing or malformed/ }
  for (const [content, cause] of Object.entries(causes)) {
    writeFileSync('ana.key', content)
    assert.throws(() => loadConfig(), cause)
  }
})
