/** Runs nginx with deploy/nginx.conf in front of a console. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:https'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { endProcess, startProcess } from '../../support/child.ts'
import { hasNoBrowser, startBrowser } from '../../support/clients/browser.ts'
import { compasso } from '../../support/clients/command.ts'
import { makeCertificate } from '../../support/cluster/certificates.ts'
import { type Cluster, startCluster, waitFor } from '../../support/cluster/cluster.ts'
import { DEPLOY } from '../../support/cluster/hosts.ts'
import { freePorts } from '../../support/cluster/ports.ts'
import { isMissing } from '../../support/hostile/tools.ts'
import { temporaryFolder } from '../../support/temporary.ts'

const skip = isMissing('nginx', 'openssl') || hasNoBrowser()
const NAME = 'chat.example.org'
const PASSWORD = 'hush-hush one'
/** These stand for the host's own address, and for that of a client. */
const [HOST, CLIENT] = ['127.0.0.2', '127.0.0.3']

async function startNginx(t: TestContext, { config }: Cluster): Promise<{ port: number; ca: Buffer }> {
  const folder = temporaryFolder(t)
  const port = (await freePorts(1))[0]!
  const { cert, key } = makeCertificate(folder, 'site', { extensions: [`subjectAltName=DNS:${NAME}`] })
  const site = readFileSync(join(DEPLOY, 'nginx.conf'), 'utf8')
    .replace('listen 443', `listen 127.0.0.1:${port}`)
    .replace(/\S+fullchain.pem/, cert)
    .replace(/\S+privkey.pem/, key)
    .replaceAll('10.0.0.1', HOST)
    .replaceAll(':8080', `:${config.httpPort}`)
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`)
  const main = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join('')}\n${site} }`
  writeFileSync(join(folder, 'nginx.conf'), main)
  const nginx = startProcess(['nginx', '-e', 'stderr', '-p', folder, '-c', 'nginx.conf'], process.env)
  t.after(() => endProcess(nginx))
  return { port, ca: readFileSync(cert) }
}

for (const [where, BIND_HOST] of Object.entries({ loopback: '127.0.0.1', "the host's address": HOST }))
  test(`TLS, the login and the live stream work with a console on ${where}`, { skip }, async (t) => {
    const env = { ACCESS: 'keys', BIND_HOST, HTTP_HOSTS: NAME }
    const cluster = await startCluster({ servers: 1, env })
    t.after(() => cluster.stop())
    await cluster.ready
    const local = { ...env, PORT_OFFSET: String(cluster.portOffset), DATA_DIR: cluster.dataDir }
    assert.equal((await compasso(['password', 'rita', '--operator'], local, `${PASSWORD}\n`)).code, 0)

    const { port, ca } = await startNginx(t, cluster)
    const statusOf = async (path: string, headers: Record<string, string> = {}): Promise<number> => {
      const options = { host: '127.0.0.1', localAddress: CLIENT, port, ca, path, headers: { host: NAME, ...headers } }
      return (await once(request(options).end(), 'response'))[0].destroy().statusCode
    }
    assert.equal(await waitFor(() => statusOf('/').catch(() => null), 'nginx to listen'), 200)
    assert.equal(await statusOf('/metrics', { authorization: 'Bearer old', 'x-forwarded-for': '127.0.0.9' }), 401)
    const findRefusal = () => cluster.records().find(({ msg }) => msg === 'refused a token over HTTP')
    assert.equal((await waitFor(findRefusal, 'a line in the audit log')).address, CLIENT)

    const browser = await startBrowser()
    t.after(() => browser.close())
    const page = await browser.newPage({ locale: 'en', ignoreHTTPSErrors: true })
    await page.goto(`https://127.0.0.1:${port}`)
    await page.getByLabel('Name', { exact: true }).fill('rita')
    await page.getByLabel('Password').fill(PASSWORD)
    await page.keyboard.press('Enter')
    await page.getByRole('button', { name: 'Log out rita' }).waitFor()
    assert.equal((await page.context().cookies())[0]?.secure, true)
    const isLive = () => page.evaluate(`import('/page/live.js').then(({ statuses }) => statuses.value.length > 1)`)
    await waitFor(isLive, 'two events of the live stream')
  })
