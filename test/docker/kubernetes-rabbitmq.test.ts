/** Pods that were made for RabbitMQ, on a real Kubernetes: a StatefulSet like its Cluster Operator's, and a Deployment. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { waitFor } from '../support/wait.ts'
import { hasNoKubernetes, type Kubernetes, startKubernetes } from './kube/cluster.ts'
import { createProject, MINUTE_MS } from './project.ts'

const project = await createProject('pods')
let cluster: Kubernetes

const kubectl = (words: string): Promise<string> => cluster.shell(`kubectl ${words}`)
const create = (kind: string, name: string, fields: object, apiVersion = 'v1'): Promise<void> =>
  cluster.create({ apiVersion, kind, metadata: { name }, ...fields })

async function until(condition: () => Promise<boolean>, what: string): Promise<void> {
  await waitFor(condition, what, 3 * MINUTE_MS, 2000).catch(async ({ message }: Error) =>
    assert.fail(`${message}\n${await kubectl('get pods -o wide; kubectl logs -l app --prefix --tail 30 || true')}`),
  )
}

/** Creates the settings and the service. @returns what a Deployment and a StatefulSet have in common */
async function podsOf(app: string, replicas: number, conf: string[], container: object, volumes: object[] = []) {
  const lines = ['cluster_formation.peer_discovery_backend = rabbit_peer_discovery_k8s', ...conf]
  await create('ConfigMap', app, { data: { 'rabbitmq.conf': lines.join('\n') } })
  const service = { clusterIP: 'None', publishNotReadyAddresses: true, selector: { app }, ports: [{ port: 4369 }] }
  await create('Service', app, { spec: service })
  const volumeMounts = [{ name: 'conf', mountPath: '/etc/rabbitmq' }, ...volumes]
  const spec = {
    securityContext: { runAsUser: 999, fsGroup: 0 },
    containers: [{ name: 'rabbitmq', image: 'compasso', imagePullPolicy: 'Never', volumeMounts, ...container }],
    volumes: [{ name: 'conf', configMap: { name: app } }],
  }
  return { replicas, selector: { matchLabels: { app } }, template: { metadata: { labels: { app } }, spec } }
}

suite("in place of RabbitMQ's pods", { skip: hasNoKubernetes }, () => {
  before(async () => {
    await project.compose('build', 'ref')
    cluster = await startKubernetes(project.name)
  })
  after(() => cluster?.stop())

  test('of the replicas of a Deployment, one runs, and the other says why it does not', async () => {
    await kubectl('create role peers --verb get --resource endpoints')
    await kubectl('create rolebinding peers --role peers --serviceaccount default:default')
    // The certificate of this Kubernetes has only its address.
    const conf = ['host = 10.244.0.1', 'port = 6443', 'service_name = replicas'].map(
      (line) => `cluster_formation.k8s.${line}`,
    )
    await create('Deployment', 'replicas', { spec: await podsOf('replicas', 2, conf, {}) }, 'apps/v1')
    const logs = (): Promise<string> => kubectl('logs -l app=replicas --tail 100').catch(String)
    const isDecided = async (): Promise<boolean> =>
      (await logs()).match(/Server startup complete|Run one replica/g)?.length === 2
    await until(isDecided, 'both replicas to decide')
    const text = await logs()
    assert.equal(text.match(/Server startup complete/g)?.length, 1, text)
    await kubectl('delete deployment replicas')
  })

  test('three pods of the operator are one broker, and keep a message through the stop of the first', async () => {
    for (let count = 0; count < 3; count++) await cluster.addVolume()
    const hook = 'rabbitmq-upgrade await_online_quorum_plus_one -t 604800 && rabbitmq-upgrade drain -t 604800'
    const container = {
      env: [
        { name: 'POD', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } },
        { name: 'RABBITMQ_NODENAME', value: 'rabbit@$(POD).mq.default' },
        { name: 'RABBITMQ_ERLANG_COOKIE', value: 'QWERTYUIOPASDFGHJKLZ' },
      ],
      startupProbe: {
        httpGet: { path: '/api/health/checks/reached-target-cluster-size', port: 15672 },
        periodSeconds: 2,
        timeoutSeconds: 5,
        failureThreshold: 150,
      },
      lifecycle: { preStop: { exec: { command: ['bash', '-c', hook] } } },
      securityContext: { readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } },
    }
    const conf = ['cluster_formation.target_cluster_size_hint = 3', 'default_user = app', 'default_pass = secret']
    const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } }
    const spec = {
      ...(await podsOf('mq', 3, conf, container, [{ name: 'data', mountPath: '/var/lib/rabbitmq/mnesia' }])),
      serviceName: 'mq',
      podManagementPolicy: 'Parallel',
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    }
    await create('StatefulSet', 'mq', { spec }, 'apps/v1')
    const untilWhole = async (): Promise<void> => {
      const ready = "get pods -l app=mq -o 'jsonpath={.items[*].status.containerStatuses[0].ready}'"
      await until(async () => (await kubectl(ready)) === 'true true true', 'three ready pods')
      await kubectl('exec mq-0 -- rabbitmqctl await_online_nodes 3')
    }
    const admin = (pod: string, words: string): Promise<string> =>
      kubectl(`exec ${pod} -- rabbitmqadmin -u app -p secret ${words}`)
    await untilWhole()
    await admin('mq-2', 'declare queue name=orders durable=true')
    await admin('mq-1', 'publish routing_key=orders payload=tea')
    await kubectl('delete pod mq-0')
    await untilWhole()
    assert.match(await admin('mq-0', 'get queue=orders'), /tea/)
    assert.doesNotMatch(await kubectl('get events'), /FailedPreStopHook/)
  })
})
