/** The tools that tests need. In CI all must be installed; elsewhere, tests that need a missing one are skipped with a reason. */
import { execFile, execFileSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { promisify } from 'node:util'
import { etcdProgram } from '../cluster/versions.ts'

/** A tool, or a feature of the system, that a test needs. */
export type Tool =
  | 'strace'
  | 'faketime'
  | 'disks'
  | 'bindfs'
  | 'proc'
  | 'etcd'
  | 'openssl'
  | 'namespaces'
  | 'promtool'
  | 'prometheus'
  | 'nginx'
  | 'zsh'
  | 'fish'
  | 'git'

const run = promisify(execFile)

/** Runs a program and returns its output. @throws if it fails, with its standard error */
export async function tool(program: string, ...args: string[]): Promise<string> {
  const { stdout } = await run(program, args, { timeout: 30_000 })
  return stdout
}

/** The path of Debian's libfaketime for processes with threads, or null. */
export function findFaketime(): string | null {
  const folders = ['/usr/lib', ...below('/usr/lib')].map((folder) => `${folder}/faketime/libfaketimeMT.so.1`)
  return folders.find((path) => existsSync(path)) ?? null
}

const below = (folder: string): string[] =>
  existsSync(folder) ? readdirSync(folder, { withFileTypes: true }).map(({ name }) => `${folder}/${name}`) : []

const WHY_NOT: Readonly<Record<Tool, () => string | null>> = {
  strace: () => canRun('strace', '-V') ?? notRoot('attaching to other processes'),
  faketime: () => (findFaketime() === null ? "Debian's package libfaketime is not installed" : null),
  disks: () => canRun('mkfs.ext4', '-V') ?? canRun('perl', '-v') ?? notRoot('mounting file systems') ?? noLoop(),
  bindfs: () => canRun('bindfs', '--version') ?? notRoot('mounting file systems'),
  etcd: () => canRun(etcdProgram(), '--version'),
  openssl: () => canRun('openssl', 'version'),
  promtool: () => canRun('promtool', '--version'),
  prometheus: () => canRun('prometheus', '--version'),
  nginx: () => canRun('nginx', '-v'),
  zsh: () => canRun('zsh', '--version'),
  fish: () => canRun('fish', '--version'),
  git: () => canRun('git', '--version'),
  namespaces: () => canRun('ip', '-V') ?? canRun('nsenter', '-V') ?? notRoot('creating network namespaces'),
  proc: () => (existsSync('/proc/net/tcp') ? null : 'this system has no /proc/net/tcp'),
}

const canRun = (program: string, argument: string): string | null => {
  try {
    execFileSync(program, [argument], { stdio: 'ignore' })
    return null
  } catch {
    return `${program} is not installed, or not in the path`
  }
}
const notRoot = (what: string): string | null => (process.getuid?.() === 0 ? null : `${what} needs root`)
const noLoop = (): string | null => (existsSync('/dev/loop-control') ? null : 'there are no loop devices')

/**
 * Why some of the tools cannot be used, or false; for the option `skip` of a test.
 * @throws in CI, where no tool may be missing
 */
export function isMissing(...tools: Tool[]): string | false {
  const reasons = tools.map((name) => WHY_NOT[name]()).filter((reason) => reason !== null)
  if (reasons.length === 0) return false
  if (process.env.CI) throw new Error(reasons.join('; '))
  return reasons.join('; ')
}
