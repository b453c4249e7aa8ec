/** The work of `compasso new-log`: it locks the cluster's folders, says what will happen, asks, and moves. */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { applyPlan } from '../../../maintenance/new-log/apply.ts'
import { LogUnreachable, openNewLog } from '../../../maintenance/new-log/begin.ts'
import { decidePlan } from '../../../maintenance/new-log/decide.ts'
import { loadPlan, type Plan } from '../../../maintenance/new-log/plan.ts'
import { StartError } from '../../../platform/base/start-error.ts'
import { readCompose } from '../../../platform/config/compose.ts'
import { type Config, loadConfig } from '../../../platform/config/config.ts'
import type { LogAddress } from '../../../platform/config/log-url.ts'
import { type DirectoryLock, holderOf, lockDirectory } from '../../../platform/disk/lock.ts'
import { loadServices } from '../../../platform/process/plugins.ts'
import { escapeControls } from '../../../platform/text/controls.ts'
import type { Application } from '../../../protocol/service.ts'
import { createApplication, NO_HOST, withInternal } from '../../../services/index.ts'
import { maskOf } from '../../../store/directory/data-mode.ts'
import { planPath } from '../../../store/directory/format.ts'
import { serversIn } from '../../../store/files/server-folders.ts'
import { probe } from '../../cluster/probe.ts'
import { EXIT, Failure, fileError, misuse } from '../../failure.ts'
import { print } from '../../terminal/output.ts'
import { confirm } from '../../terminal/question.ts'

const STOP = 'stop the cluster first, on all hosts: Ctrl-C, systemctl stop or docker compose down'

const tell = (line: string): void => print(escapeControls(line))

export async function move(isConfirmed: boolean, isLost: boolean): Promise<void> {
  const config = loadConfig()
  const { dataDir, logAddress } = config
  if (logAddress === null) throw misuse('LOG_URL is not set — set it to the new log, in .env or in the environment')
  if (!existsSync(dataDir)) throw new Failure(`${dataDir} does not exist — set DATA_DIR as for the cluster`)
  process.umask(maskOf(config.dataMode))
  const locks: DirectoryLock[] = []
  try {
    for (const place of await placesToLock(config)) locks.push(await lockDirectory(place))
    await moveLocked(config, logAddress, isConfirmed, isLost)
  } catch (error) {
    const why = fileError(error as NodeJS.ErrnoException)
    if (why === null && !(error instanceof StartError || error instanceof LogUnreachable)) throw error
    const state = existsSync(planPath(dataDir)) ? 'the move is not finished' : 'nothing was changed'
    const code = error instanceof LogUnreachable ? EXIT.unreachable : EXIT.failed
    throw new Failure(`${state}: ${why ?? (error as Error).message}`, code)
  } finally {
    for (const lock of locks) await lock.release()
  }
}

/** @throws {StartError} if the cluster runs, here or on another host, or could not read the files of this user */
async function placesToLock({ dataDir, refUrl, brokerUrls }: Config): Promise<string[]> {
  const inside = ['ref', ...(await serversIn(dataDir))].map((name) => join(dataDir, name)).filter(existsSync)
  for (const place of [dataDir, ...inside]) {
    const holder = await holderOf(place)
    if (holder !== null) throw new StartError(`${place} is in use (${holder}) — ${STOP}`)
  }
  const foreign = inside.find((place) => process.geteuid?.() === 0 && statSync(place).uid !== 0)
  if (foreign !== undefined)
    throw new StartError(`the servers could not read root's files — run this as the owner of ${foreign}`)
  const urls = [refUrl, ...brokerUrls]
  const running = (await Promise.all(urls.map(probe))).indexOf('there')
  if (running !== -1) throw new StartError(`${running === 0 ? 'ref' : 'a broker'} runs at ${urls[running]} — ${STOP}`)
  return [dataDir, ...inside]
}

async function moveLocked(config: Config, address: LogAddress, isConfirmed: boolean, isLost: boolean): Promise<void> {
  const { dataDir, replicas } = config
  const where = readCompose()?.dataDir ?? dataDir
  const app = (await loadServices(config.servicesDir, (modules) =>
    withInternal(createApplication(NO_HOST, modules)),
  )) as Application
  const begun = await loadPlan(dataDir)
  const { plan, oldLog } =
    begun === null ? await decidePlan({ dataDir, app, replicas, isLost }) : { plan: begun, oldLog: undefined }
  const log = await openNewLog(address, plan)
  try {
    if (log.identity !== null && log.identity === oldLog)
      return tell(`The cluster in ${where} has moved to ${address.shown} already. Start it with this LOG_URL.`)
    const from = oldLog === null ? 'the built-in engine' : 'its old log'
    if (begun === null) tell(`This moves the cluster in ${where} from ${from} to ${address.shown}:`)
    else tell(`This finishes the interrupted move of the cluster in ${where} to ${address.shown}:`)
    describe(plan)
    if (isLost) tell('Writes that are in none of these directories are lost.')
    if (oldLog === null) tell('There is no way back to the built-in engine, except from a backup.')
    if (!isConfirmed) await confirm('Move the cluster?', 'nothing was changed')
    await applyPlan(dataDir, plan, await log.begin(), app.writes)
    tell(`The new log begins after position ${plan.start.position}. Start the cluster with this LOG_URL.`)
  } finally {
    log.close()
  }
}

function describe({ start, base, files, servers, ref }: Plan): void {
  const total = Object.values(files).reduce((sum, { bytes }) => sum + bytes, 0)
  for (const { rank, has, moved } of servers) {
    if (moved !== undefined) {
      tell(`  server-${rank}  gets the files of compaction ${base!.cut}, without the lines that it has removed`)
      continue
    }
    const lacking = Object.values(has).reduce((rest, bytes) => rest - bytes, total)
    tell(`  server-${rank}  ${lacking === 0 ? 'has every line' : `gets the ${lacking} bytes of lines that it lacks`}`)
  }
  for (const rank of ref.ranks.filter((one) => !servers.some((server) => server.rank === one)))
    tell(`  server-${rank}  is not here; start it with an empty directory, and it copies the files`)
  tell('  ref       will accept only the new log')
  tell(`The files will contain ${start.position} events in ${total} bytes.`)
}
