/** Runs the image's `rabbitmqctl` and `rabbitmqadmin` beside a node. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { planNodes, type TestNode } from '../../support/cluster/nodes.ts'

export const BIN = join(import.meta.dirname, '../../../../scripts/container/bin')
export const NOT_LINUX = process.platform !== 'linux' && 'the scripts are for Linux'

/** Only a command that hangs reaches it. */
const LIMIT_MS = 240_000

export type Outcome = { code: number; stdout: string; stderr: string }

/** @param line a shell runs it, with the tools in its path */
export const shell = (line: string, env: NodeJS.ProcessEnv, cwd: string, bin = BIN): Promise<Outcome> =>
  new Promise((resolve) => {
    const options = { cwd, timeout: LIMIT_MS, env: { ...env, PATH: `${bin}:${env.PATH ?? process.env.PATH}` } }
    const child = execFile('sh', ['-c', line], options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr }),
    )
    child.stdin!.end()
  })

/** A node as a container has it, with the management port. */
export async function startManaged(
  t: TestContext,
  more = {},
): Promise<{ node: TestNode; folder: string; port: number }> {
  const variables = { ACCESS: 'open', AMQP_MANAGEMENT_PORT: '5673', AMQP_RABBITMQ_VERSION: '4.2', ...more }
  const { nodes, folder, start, remove } = await planNodes(1, variables)
  t.after(remove)
  await start()
  return { node: nodes[0]!, folder, port: nodes[0]!.config.managementPort! }
}
