/** What the tests of backups share. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { compasso } from './clients/command.ts'
import type { Cluster } from './cluster/cluster.ts'

type Env = Record<string, string>

/** Unpacks the fixture of a format into a folder that exists. @returns that folder */
export function unpackBackup(format: number, folder: string): string {
  const archive = join(import.meta.dirname, '..', '..', '..', 'test', 'vectors', `backup-${format}.tar.gz`)
  execFileSync('tar', ['-xzf', archive, '-C', folder])
  return folder
}

export const envOf = ({ portOffset, dataDir }: Cluster): Env => ({ PORT_OFFSET: String(portOffset), DATA_DIR: dataDir })

/** Runs a command that must succeed. @returns its output */
export async function succeeds(args: string[], env: Env = {}): Promise<string> {
  const { code, out, errors } = await compasso(args, env)
  assert.equal(code, 0, out + errors)
  return out
}

/** Runs a command that must fail for this reason. */
export async function fails(args: string[], env: Env, why: RegExp): Promise<void> {
  const { code, out, errors } = await compasso(args, env)
  assert.match(errors, why, out + errors)
  assert.equal(code, 1)
}
