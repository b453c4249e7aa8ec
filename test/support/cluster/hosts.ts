/**
 * Three hosts on one machine, set up with the files in deploy/. Each has a network namespace on a bridge, a disk for
 * Compasso and a disk for its node of the log. The calling process must have a network namespace of its own.
 */

import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { networkInterfaces, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import type { TestContext } from 'node:test'
import { endOrphans, endProcess, hasEnded, startProcess } from '../child.ts'
import { createDisks, type Disks } from '../hostile/disks.ts'
import { tool } from '../hostile/tools.ts'

export const DEPLOY = join(import.meta.dirname, '..', '..', '..', '..', 'deploy')
const NUMBERS = [1, 2, 3]
const KEPT_OUTPUT = 20_000

export type Host = {
  number: number
  address: string
  /** The working directory of its processes. */
  home: string
  /** A file of deploy/, filled in for this host. */
  deployed(name: string): string
  write(name: string, text: string): string
  /** Starts a process on this host. Nothing restarts it. */
  start(name: string, command: readonly string[], env?: NodeJS.ProcessEnv): ChildProcess
  isRunning(name: string): boolean
  pause(name: string): void
  kill(name: string): Promise<void>
  /** The end of what the processes with this name have printed. */
  output(name: string): string
  /** Connects the host to the bridge or takes it off. The host notices nothing but silence. */
  plug(isIn: boolean): Promise<void>
  /** While this is on, nothing from the host reaches the other hosts. The calling process still reaches it. */
  isolate(isOn: boolean): Promise<void>
}

/** The disks `server-1` … and `log-1` … are mounted in `dataDir`. */
export type Site = { hosts: Host[]; dataDir: string; disks: Disks; stop(): Promise<void> }

const ip = (words: string): Promise<string> => tool('ip', ...words.split(' '))

/** Runs a program of support/programs in a new network namespace, and shows what it prints. */
export async function runOnHosts(t: TestContext, program: string, ...words: string[]): Promise<void> {
  const command = ['unshare', '--net', process.execPath, join(import.meta.dirname, '..', 'programs', program), ...words]
  const child = startProcess(command, process.env)
  const [out, errors, [code]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, 'close')])
  for (const line of out.trim().split('\n')) t.diagnostic(line)
  assert.equal(code, 0, errors)
}

export async function createSite(): Promise<Site> {
  const folder = mkdtempSync(join(tmpdir(), 'compasso-hosts-'))
  const network = await createHosts(folder)
  const dataDir = join(folder, 'disks')
  const disks = await createDisks(
    folder,
    dataDir,
    NUMBERS.flatMap((number) => [`server-${number}`, `log-${number}`]),
  )
  const stop = async (): Promise<void> => {
    await network.stop()
    disks.close()
    rmSync(folder, { recursive: true, force: true })
  }
  return { hosts: network.hosts, dataDir, disks, stop }
}

/** The hosts without disks of their own. Their homes are in the folder. */
export async function createHosts(folder: string): Promise<Pick<Site, 'hosts' | 'stop'>> {
  assert.deepEqual(Object.keys(networkInterfaces()), [], 'this process needs a new network namespace: unshare --net')
  for (const words of ['link set lo up', 'link add switch up type bridge', 'address add 10.0.0.254/24 dev switch'])
    await ip(words)
  // Otherwise the bridge takes the address of one of its ports, and changes it when that host is taken off.
  await ip('link set switch address 02:00:00:00:00:fe')
  const all: ChildProcess[] = []
  const hosts = await Promise.all(NUMBERS.map((number) => createHost(number, join(folder, `host-${number}`), all)))
  const stop = async (): Promise<void> => {
    await Promise.all(all.map((child) => endProcess(child)))
    await endOrphans(folder)
  }
  return { hosts, stop }
}

async function createHost(number: number, home: string, all: ChildProcess[]): Promise<Host> {
  mkdirSync(home)
  const address = `10.0.0.${number}`
  const base = { PATH: `${dirname(process.execPath)}:${process.env.PATH}`, HOME: home, LANG: 'C.UTF-8' }
  // The namespace has no name, so it ends with its last process.
  const holder = startProcess(['unshare', '--net', 'sh', '-c', 'echo && exec sleep infinity'], base)
  all.push(holder)
  await once(holder.stdout!, 'data')
  const enter = `--net=/proc/${holder.pid}/ns/net`
  await ip(`link add cable${number} up master switch type veth peer name eth0 netns ${holder.pid}`)
  await tool(
    'nsenter',
    enter,
    'sh',
    '-ec',
    `ip link set lo up; ip address add ${address}/24 dev eth0; ip link set eth0 up`,
  )
  const children = new Map<string, ChildProcess>()
  const outputs = new Map<string, string>()
  const output = (name: string): string => outputs.get(name) ?? ''
  return {
    number,
    address,
    home,
    output,
    deployed: (name) => readFileSync(join(DEPLOY, name), 'utf8').replaceAll('NUMBER', String(number)),
    write(name, text) {
      writeFileSync(join(home, name), text, { mode: 0o600 })
      return join(home, name)
    },
    start(name, command, env) {
      const child = startProcess(['nsenter', enter, ...command], { ...base, ...env })
      for (const stream of [child.stdout!, child.stderr!])
        stream.on('data', (text) => outputs.set(name, `${output(name)}${text}`.slice(-KEPT_OUTPUT)))
      children.set(name, child)
      all.push(child)
      return child
    },
    isRunning: (name) => children.has(name) && !hasEnded(children.get(name)!),
    pause: (name) => void children.get(name)?.kill('SIGSTOP'),
    kill: (name) => endProcess(children.get(name) ?? null),
    async isolate(isOn) {
      for (const other of NUMBERS.filter((one) => one !== number))
        await tool('nsenter', enter, 'ip', 'route', isOn ? 'add' : 'delete', 'blackhole', `10.0.0.${other}/32`)
    },
    plug: async (isIn) => void (await ip(`link set cable${number} ${isIn ? 'master switch' : 'nomaster'}`)),
  }
}
