import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, type TestContext, test } from 'node:test'
import { connect, createServer } from 'node:tls'
import type { TlsFiles } from '../../../src/platform/config/tls.ts'
import { explainOpening } from '../../../src/platform/net/tls-errors.ts'
import { readTlsFiles, TlsFileError } from '../../../src/platform/net/tls-files.ts'
import { CLIENT, makeCertificate, openssl, type Pair, SERVER } from '../../support/cluster/certificates.ts'
import { isMissing } from '../../support/hostile/tools.ts'

const read = (path: string): string => readFileSync(path, 'utf8')

suite('the files for TLS', { skip: isMissing('openssl') }, () => {
  let folder: string
  let [ca, other, middle, server, client]: Pair[] = []
  let files: TlsFiles
  let count = 0
  const save = (content: string | Buffer): string => {
    const path = join(folder, `file-${++count}`)
    writeFileSync(path, content)
    return path
  }
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'compasso-test-'))
    ca = makeCertificate(folder, 'ca')
    other = makeCertificate(folder, 'other')
    middle = makeCertificate(folder, 'middle', { issuer: ca })
    server = makeCertificate(folder, 'server', { issuer: ca, extensions: SERVER })
    client = makeCertificate(folder, 'client', { issuer: middle, extensions: CLIENT })
    files = { prefix: 'LOG', ca: ca.cert, cert: save(read(client.cert) + read(middle.cert)), key: client.key }
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  /** @returns a function that connects to a server which demands a certificate, and gives its greeting or the error */
  async function listen(t: TestContext, { cert, key }: Pair): Promise<(tls: TlsFiles) => Promise<string>> {
    const options = { cert: read(cert), key: read(key), ca: read(ca!.cert), requestCert: true }
    const listener = createServer(options, (socket) => socket.on('error', () => {}).end('welcome'))
    await once(listener.listen(0, '127.0.0.1'), 'listening')
    t.after(() => void listener.close())
    const { port } = listener.address() as AddressInfo
    return (tls) =>
      text(connect({ host: '127.0.0.1', port, ...readTlsFiles(tls) })).catch(
        (error) => explainOpening(error, 'etcd', tls).message,
      )
  }

  test('work as editors, Windows and other tools save them', async (t) => {
    const greet = await listen(t, server!)
    const forms: Record<string, (pem: string) => string | Buffer> = {
      'as they are': (pem) => pem,
      'a byte order mark and CRLF': (pem) => `\ufeff${pem.replaceAll('\n', '\r\n')}`,
      'UTF-16': (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le'),
      'Latin-1 text around the blocks': (pem) => Buffer.from(`Bag Attributes\n  name: São\n${pem}the end`, 'latin1'),
      indented: (pem) => pem.replace(/^/gm, '    '),
      'one line': (pem) => pem.replaceAll('\n', ' '),
      'joined without a line end': (pem) => pem.replaceAll('-\n-', '--').trim(),
    }
    for (const [name, form] of Object.entries(forms)) {
      const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) => save(form(read(path!))))
      assert.equal(await greet({ ...files, ca: ca!, cert: cert!, key: key! }), 'welcome', name)
    }
  })

  test('may hold several CAs, a chain in any order, and the key beside its certificate', async (t) => {
    const greet = await listen(t, server!)
    const joined = (...paths: string[]): string => save(paths.map(read).join(''))
    assert.equal(await greet({ ...files, ca: joined(other!.cert, ca!.cert) }), 'welcome')
    assert.equal(await greet({ ...files, cert: joined(middle!.cert, client!.key, client!.cert), key: null }), 'welcome')
    assert.equal(await greet({ ...files, key: save(openssl(['ec', '-in', client!.key])) }), 'welcome')
  })

  test('are refused with the variable, the path and the cause', () => {
    const encrypted = (command: string) =>
      save(openssl([command, '-in', client!.key, '-aes128', '-passout', 'pass:abcd']))
    const expired = makeCertificate(folder, 'old-client', { issuer: ca!, extensions: CLIENT, days: -1 })
    const cases: [Partial<TlsFiles>, RegExp][] = [
      [{ ca: join(folder, 'none') }, /^LOG_CA_FILE: \S+none does not exist$/],
      [{ ca: folder }, /^LOG_CA_FILE: \S+ is a directory/],
      [{ ca: save('') }, /^LOG_CA_FILE: \S+ is empty/],
      [{ ca: save(openssl(['x509', '-in', ca!.cert, '-outform', 'DER'])) }, /^LOG_CA_FILE: \S+ is not PEM/],
      [{ ca: save(read(ca!.cert).slice(0, 200) + read(other!.cert)) }, /^LOG_CA_FILE: \S+ is cut off/],
      [{ ca: save(read(ca!.cert).replace(/\n.*/, '')) }, /^LOG_CA_FILE: \S+ is damaged/],
      [{ cert: client!.key }, /^LOG_CERT_FILE: \S+ has no certificate, only a block "PRIVATE KEY"$/],
      [{ key: client!.cert }, /^LOG_KEY_FILE: \S+ has no private key, only a block "CERTIFICATE"$/],
      [{ key: null }, /^LOG_CERT_FILE: \S+ has no private key; set LOG_KEY_FILE$/],
      [{ key: other!.key }, /^LOG_KEY_FILE: \S+ has a key that does not match the certificate/],
      [{ key: save(read(client!.key).replace(/\n.*/, '')) }, /^LOG_KEY_FILE: \S+ has a block .* that is damaged/],
      [{ key: encrypted('pkey') }, /^LOG_KEY_FILE: \S+ has an encrypted key/],
      [{ key: encrypted('ec'), prefix: 'AMQP' }, /^AMQP_KEY_FILE: \S+ has an encrypted key/],
      [expired, /^LOG_CERT_FILE: \S+ has a certificate that expired on /],
    ]
    for (const [change, message] of cases)
      assert.throws(() => readTlsFiles({ ...files, ...change }), { constructor: TlsFileError, message })
  })

  test("verify the server's certificate, even if Node is told not to", async (t) => {
    process.env.NODE_TLS_REJECT_UNAUTHORIZED = '0'
    t.after(() => void delete process.env.NODE_TLS_REJECT_UNAUTHORIZED)
    const serving = (name: string, extensions: readonly string[], days = 2) =>
      listen(t, makeCertificate(folder, name, { issuer: ca!, extensions, days }))
    const greet = await listen(t, server!)
    assert.match(await greet({ ...files, ca: null }), /^its certificate is from an unknown CA; set LOG_CA_FILE/)
    assert.match(
      await greet({ ...files, ca: other!.cert }),
      /^its certificate is from an unknown CA; LOG_CA_FILE needs/,
    )
    const elsewhere = await serving('elsewhere', ['subjectAltName=DNS:etcd.example'])
    assert.equal(await elsewhere(files), 'its certificate is not for the host 127.0.0.1, but for DNS:etcd.example')
    assert.match(await (await serving('old', SERVER, -1))(files), /^its certificate, or that of its CA, has expired/)
    assert.match(await (await serving('no-server', CLIENT))(files), /^its certificate is not for servers/)
  })
})

test("the AMQP gateway leaves the verification to Node's setting if it has no CA of its own", () => {
  assert.equal(readTlsFiles({ prefix: 'AMQP', ca: null, cert: null, key: null }).rejectUnauthorized, undefined)
})
