/** The manifests and steps of deploy/ on a real Kubernetes, while a client adds jobs. */
import assert from 'node:assert/strict'
import { cpSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import { makeCertificate } from '../support/cluster/certificates.ts'
import { DEPLOY } from '../support/cluster/hosts.ts'
import { waitFor } from '../support/wait.ts'
import { hasNoKubernetes, type Kubernetes, startKubernetes } from './kube/cluster.ts'
import type { Progress } from './kube/jobs-main.ts'
import { PASSWORD, stepsWith } from './manual.ts'
import { createProject, MINUTE_MS } from './project.ts'

const project = await createProject('kubernetes')
const PROGRAMS = '/app/dist/test/docker/kube'
let cluster: Kubernetes

const kubectl = (words: string, input?: string): Promise<string> => cluster.shell(`kubectl ${words}`, input)
const ofPods = async (field: string): Promise<string[]> =>
  (await kubectl(`get pods -l app=compasso -o 'jsonpath={.items[*].${field}}'`)).split(' ')

async function until(condition: () => Promise<boolean>, what: string): Promise<void> {
  await waitFor(condition, what, 3 * MINUTE_MS, 2000).catch(async ({ message }: Error) => {
    const state = await kubectl('get pods,pvc -o wide; kubectl logs -l app=compasso --prefix --tail 40 || true')
    assert.fail(`${message}\n${state}`)
  })
}

const untilReady = (expected = 'true,true,true'): Promise<void> =>
  until(async () => (await ofPods('status.containerStatuses[0].ready')).join() === expected, `readiness ${expected}`)

const progress = async (): Promise<Progress[]> =>
  ((await kubectl('logs client')).match(/^\{.*/gm) ?? []).map((line) => JSON.parse(line))
const confirmed = async (): Promise<number> => (await progress()).at(-1)?.confirmed ?? 0

/** After the fault, all pods are ready, no container has been restarted, and jobs are confirmed. */
async function survive(t: TestContext, fault: () => Promise<unknown>): Promise<void> {
  const lines = (await progress()).length
  await fault()
  await untilReady()
  const from = await confirmed()
  await until(async () => (await confirmed()) > from + 40, 'further jobs')
  assert.deepEqual(await ofPods('status.containerStatuses[0].restartCount'), ['0', '0', '0'])
  const waits = (await progress()).slice(lines).map(({ waitedMs }) => waitedMs)
  t.diagnostic(`the longest wait for a confirmation took ${Math.max(...waits)} ms`)
}

async function startClient(): Promise<void> {
  await kubectl(`create configmap programs --from-file '${join(import.meta.dirname, 'kube', 'jobs-main.js')}'`)
  const container = {
    name: 'client',
    image: 'compasso',
    imagePullPolicy: 'Never',
    command: ['node', `${PROGRAMS}/jobs-main.js`],
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: [
      { name: 'programs', mountPath: `${PROGRAMS}/jobs-main.js`, subPath: 'jobs-main.js' },
      { name: 'key', mountPath: '/key' },
    ],
  }
  const spec = {
    restartPolicy: 'Never',
    securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } },
    containers: [container],
    volumes: [
      { name: 'programs', configMap: { name: 'programs' } },
      { name: 'key', secret: { secretName: 'ana' } },
    ],
  }
  await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: 'client' }, spec })
  await kubectl('wait --for condition=Ready --timeout 2m pod/client')
}

suite('in Kubernetes', { skip: hasNoKubernetes }, () => {
  before(async () => {
    await project.compose('build', 'ref')
    cluster = await startKubernetes(project.name)
    cpSync(join(DEPLOY, 'kubernetes'), join(cluster.folder, 'kubernetes'), { recursive: true })
    await kubectl('label namespace default pod-security.kubernetes.io/enforce=restricted')
    // Three for the start, one for a lost volume, and three for the restore.
    for (let count = 0; count < 7; count++) await cluster.addVolume()
  })
  after(() => cluster?.stop())

  test('three pods become ready, and serve a client with a key', async () => {
    await cluster.shell(stepsWith('kubectl create secret generic compasso'))
    await untilReady()
    await startClient()
    await until(async () => (await confirmed()) > 40, 'the first jobs')
  })

  test('a deleted pod returns with another address', async (t) => {
    const addresses = await ofPods('status.podIP')
    await survive(t, () => kubectl('delete pod compasso-1'))
    assert.notEqual((await ofPods('status.podIP'))[1], addresses[1])
  })

  test('the first pod returns without its volume', async (t) => {
    const volume = (): Promise<string> => kubectl('get pvc data-compasso-0 -o jsonpath={.spec.volumeName}')
    const lost = await volume()
    await survive(t, () => kubectl('delete pvc/data-compasso-0 pod/compasso-0'))
    assert.notEqual(await volume(), lost)
  })

  test('a rolling restart adds AMQP with TLS', async (t) => {
    const { cert, key } = makeCertificate(cluster.folder, 'listener', { extensions: ['subjectAltName=DNS:compasso'] })
    await kubectl(`create secret tls compasso-tls --cert ${cert} --key ${key}`)
    await cluster.shell("sed -i 's/#- /- /' kubernetes/compasso.yml")
    const old = await ofPods('metadata.uid')
    await survive(t, () => cluster.shell(stepsWith('pod/compasso-2')))
    for (const uid of await ofPods('metadata.uid')) assert.ok(!old.includes(uid))
    const program = `import { connect } from 'amqplib'
      const connection = await connect('amqps://ana:${PASSWORD}@compasso:5672')
      const channel = await connection.createConfirmChannel()
      await channel.assertQueue('orders')
      channel.sendToQueue('orders', Buffer.from('tea'))
      await channel.waitForConfirms()
      console.log(String((await channel.get('orders')).content), (await fetch('http://compasso:8080')).status)
      await connection.close()`
    const node = 'env NODE_EXTRA_CA_CERTS=/tls/tls.crt node --input-type=module'
    assert.equal(await kubectl(`exec -i compasso-1 -- ${node}`, program), 'tea 200')
  })

  test('only one pod can be evicted, a second one delays its stop, and a pod without a majority is alive but not ready', (t) =>
    survive(t, async () => {
      const evict = (name: string): Promise<string> =>
        kubectl(
          `create --raw /api/v1/namespaces/default/pods/${name}/eviction -f -`,
          JSON.stringify({ apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } }),
        )
      await kubectl('cordon machine')
      try {
        await evict('compasso-0')
        await assert.rejects(evict('compasso-1'), /disruption budget/)
        await untilReady('true,true')
        await kubectl('delete pod compasso-1 --wait=false')
        const from = await confirmed()
        await until(async () => (await confirmed()) > from + 200, 'jobs while the pod waits for the evicted one')
        await kubectl('exec compasso-1 -- bash -c "kill 1" || true')
        await untilReady('false')
        const [path] = await ofPods('spec.containers[0].livenessProbe.httpGet.path')
        assert.match(
          await kubectl(`get --raw /api/v1/namespaces/default/pods/compasso-2:9110/proxy${path}`),
          /compasso_up/,
        )
      } finally {
        await kubectl('uncordon machine')
      }
    }))

  test('every confirmed job has reached a worker, and none was doubled', async (t) => {
    await kubectl("exec client -- bash -c 'kill -USR2 1'")
    await until(async () => (await progress()).some(({ isAdding, open }) => !isAdding && open === 0), 'all jobs')
    assert.equal((await progress()).at(-1)!.doubled, 0)
    t.diagnostic(`${await confirmed()} jobs`)
  })

  test("a backup is restored on new volumes, with the client's key", async () => {
    const asClient = (words: string): Promise<string> =>
      kubectl(`exec client -- env KEY_FILE=/key/ana.key compasso ${words}`)
    await asClient('queue set saved')
    await cluster.shell(stepsWith('kubectl exec compasso-0 -- compasso backup'))
    await asClient('queue set later')
    await cluster.shell(stepsWith('restore.yml'))
    await untilReady()
    assert.deepEqual((await asClient('queues')).match(/saved|later/g), ['saved'])
  })
})
