/** A real Kubernetes of one machine, in namespaces, a cgroup and a folder of its own. */
import { execFile, execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { packageRoot } from '../../../src/platform/base/version.ts'
import { endProcess, hasEnded, startProcess } from '../../support/child.ts'
import { waitFor } from '../../support/wait.ts'
import { runScript } from '../manual.ts'

const TOOLS = '/opt/compasso-kubernetes'
const CGROUPS = '/sys/fs/cgroup'
const LIMIT_MS = 6 * 60_000
const run = promisify(execFile)

/** For the option `skip`. */
/** In CI, the test runs and fails. */
export const hasNoKubernetes: string | false =
  !process.env.CI &&
  !(existsSync(TOOLS) && process.getuid?.() === 0) &&
  'this needs root, and what .ci/kubernetes installs'

export type Kubernetes = {
  folder: string
  /** Runs a script that has `kubectl`, in `folder`. */
  shell(script: string, input?: string): Promise<string>
  /** Adds an empty volume, as a provisioner would. Its folder is root's, and has `lost+found`. */
  addVolume(): Promise<void>
  create(resource: object): Promise<void>
  stop(): Promise<void>
}

/** @param image an image of Docker, which pods then have as `compasso` */
export async function startKubernetes(image: string): Promise<Kubernetes> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-kubernetes-'))
  await saveImages(image, join(folder, 'images.tar'))
  const hierarchies = existsSync(join(CGROUPS, 'cgroup.controllers')) ? [''] : readdirSync(CGROUPS)
  const cgroups = hierarchies.map((hierarchy) => join(CGROUPS, hierarchy, image))
  for (const cgroup of cgroups) mkdirSync(cgroup, { recursive: true })
  // On a busy machine, the cgroup would get the CPU time of one program, but it has four pods.
  for (const file of cgroups.map((cgroup) => join(cgroup, 'cpu.shares')).filter(existsSync)) writeFileSync(file, '4096')

  const env = { PATH: `${TOOLS}/bin:${process.env.PATH}`, HOME: folder, KUBECONFIG: join(folder, 'kubeconfig') }
  const unshare = ['unshare', '--net', '--uts', '--ipc', '--pid', '--mount-proc', '--kill-child']
  const machine = startProcess([...unshare, join(packageRoot(), 'test/docker/kube/machine.sh'), TOOLS, image], env)
  let errors = ''
  machine.stderr!.on('data', (chunk: Buffer) => (errors += chunk))

  const prefix = ['nsenter', `--net=/proc/${machine.pid}/ns/net`]
  const shell: Kubernetes['shell'] = (script, input = '') => runScript(script, { prefix, cwd: folder, env, input })
  const create = async (resource: object): Promise<void> =>
    void (await shell('kubectl create -f -', JSON.stringify(resource)))

  async function stop(): Promise<void> {
    await endProcess(machine)
    // A cgroup can be removed when its last process has ended.
    for (const cgroup of cgroups) {
      const remove = (): Promise<unknown> => run('find', [cgroup, '-type', 'd', '-delete']).catch(() => null)
      await waitFor(() => !existsSync(cgroup) || remove(), `the processes in ${cgroup} to end`)
    }
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 })
  }

  let volumes = 0
  function addVolume(): Promise<void> {
    const name = `volume-${++volumes}`
    mkdirSync(join(folder, name))
    mkdirSync(join(folder, name, 'lost+found'), 0o700)
    const nodeSelectorTerms = [{ matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] }]
    const spec = {
      capacity: { storage: '10Gi' },
      accessModes: ['ReadWriteOnce'],
      local: { path: join(folder, name) },
      nodeAffinity: { required: { nodeSelectorTerms } },
    }
    return create({ apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec })
  }

  const isReady = (): boolean => existsSync(join(folder, 'ready'))
  await waitFor(() => isReady() || hasEnded(machine), 'Kubernetes', LIMIT_MS).catch(() => {})
  if (isReady()) return { folder, shell, addVolume, create, stop }
  for (const log of readdirSync(folder).filter((name) => name.endsWith('.log')))
    errors += `\n${log}:\n${readFileSync(join(folder, log), 'utf8').slice(-1000)}`
  await stop()
  throw new Error(`Kubernetes did not start: ${errors}`)
}

/** Every pod needs a container that only holds its namespaces. That image is made here, so no registry is needed. */
async function saveImages(image: string, file: string): Promise<void> {
  const pause = `${image}:pause`
  const input = `FROM ${image}\nENTRYPOINT ["sleep", "infinity"]`
  execFileSync('docker', ['build', '--tag', pause, '-'], { input, stdio: 'pipe' })
  await run('docker', ['save', '--output', file, `${image}:latest`, pause])
  await run('docker', ['image', 'rm', pause])
}
