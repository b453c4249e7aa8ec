/** The work of `compasso backup`: it finds the servers and their key, and says what it has copied. */

import { join } from 'node:path'
import { openArchiveFile } from '../../../maintenance/backup/archive-file.ts'
import { type CopyOptions, NoSource } from '../../../maintenance/backup/attempts.ts'
import { earlierIn } from '../../../maintenance/backup/earlier.ts'
import { requireOutsideData } from '../../../maintenance/backup/folder.ts'
import { packBackup } from '../../../maintenance/backup/pack.ts'
import type { Answered } from '../../../maintenance/backup/source.ts'
import { takeBackup } from '../../../maintenance/backup/take.ts'
import { commandName } from '../../../platform/base/installation.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import { listed } from '../../../platform/logger/phrases.ts'
import type { Authority } from '../../../platform/net/ask.ts'
import { askServerStatus } from '../../../platform/net/ask.ts'
import { fitGarbageToContainer } from '../../../platform/process/garbage.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import { showBytes } from '../../../protocol/display/files.ts'
import { shellWord } from '../../../protocol/display/shell.ts'
import type { RefStatus } from '../../../protocol/status.ts'
import { derive } from '../../cluster/derive.ts'
import { findContainer } from '../../cluster/docker.ts'
import { findClusterKey } from '../../cluster/keys.ts'
import { readRoster } from '../../cluster/status.ts'
import { EXIT, Failure, misuse } from '../../failure.ts'
import { print, printJson, say } from '../../terminal/output.ts'
import { onLeave } from '../../terminal/signals.ts'
import { isStream, pathOf, standardOutput } from './places.ts'
import { describeBackup, summaryOf, withProgress } from './report.ts'

export async function take(typed: string, asksForTar: boolean, json: boolean): Promise<void> {
  const isTar = asksForTar || isStream(typed)
  if (isTar && typed === '-' && json) throw misuse('--json cannot share the standard output with the backup')
  const output = isTar && typed === '-' ? standardOutput() : null
  const path = pathOf(typed)
  const config = loadConfig()
  if (output === null) await requireOutsideData(path, config.dataDir)
  if ((await findContainer(['ref', 'server'])) !== null) {
    const run = isTar
      ? 'docker compose run --rm -T ref compasso backup --tar - >backup.new && mv backup.new backup.tar'
      : `mkdir -p ${shellWord(path)} && docker compose run --rm -v ${shellWord(`${path}:/backup`)} ref compasso backup /backup`
    throw new Failure(`the servers are in Docker — run ${run}`, EXIT.unreachable)
  }
  const { ref, credentials } = await readRoster(config)
  const key =
    typeof credentials === 'function'
      ? { credentials, withoutKey: { tag: await derive(config, 'tag'), hashSeal: await derive(config, 'hashSeal') } }
      : await findClusterKey(config)
  const servers = followServers(config, ref, credentials)
  // A backup has the cluster's key and the hashes of passwords, whatever DATA_MODE says.
  const mask = process.umask(0o077)
  try {
    const { backup, fetched } = await withProgress((stage, note) => {
      const options = { key, servers, stage, note }
      if (!isTar) return takeBackup({ ...options, folder: path })
      // The command shares a small container with its node.
      fitGarbageToContainer()
      return output === null ? packIntoFile(options, path) : packBackup(options, output)
    })
    const { erasing, silentBrokers } = backup.head
    if (erasing.length > 0)
      say(`the backup still has the lines of erasure ${listed(erasing)} — run it again when that is complete`)
    if (silentBrokers.length > 0) say(`the list of keys may lack the changes of ${silentBrokers.join(', ')}`)
    if (backup.head.secret === undefined)
      say("a login's backup lacks the cluster's key, so keep a copy of keys/cluster.json, or restore with --new-secret")
    const earlier = isTar ? [] : (await earlierIn(path)).map((name) => join(path, name))
    for (const folder of earlier)
      say(`${folder} is kept, with any lines that were erased since, because it may have writes that the cluster lacks`)
    if (json) return printJson({ ...summaryOf(backup), copied: fetched, earlier })
    if (output !== null) return say(`the backup is complete and checked: ${describeBackup(backup)}`)
    print(escapeControls(`The backup in ${path} is complete and checked.`))
    print(`It has ${describeBackup(backup)}. This run has copied ${showBytes(fetched)}.`)
  } catch (error) {
    if (!(error instanceof NoSource)) throw error
    throw new Failure(`no backup was made: ${error.message} — see ${commandName()} status`, EXIT.unreachable)
  } finally {
    process.umask(mask)
  }
}

async function packIntoFile(options: CopyOptions, path: string): ReturnType<typeof packBackup> {
  const file = await openArchiveFile(path, options.stage, options.note)
  const forget = onLeave(file.partPath)
  return packBackup(options, file).finally(() => file.close().finally(forget))
}

/** If ref is lost during the copy, the servers are still where it has last seen them. */
function followServers(config: Config, first: RefStatus, credentials: Authority): () => Promise<Answered[]> {
  let roster = first
  return async () => {
    roster = (await readRoster(config).catch(() => null))?.ref ?? roster
    const urls = roster.servers.flatMap(({ endpoint }) => endpoint?.peer ?? [])
    const answers = await Promise.all(urls.map((url) => askServerStatus({ url, port: 'peers', credentials })))
    return answers.flatMap((status, index) => (status === null ? [] : { url: urls[index]!, status }))
  }
}
