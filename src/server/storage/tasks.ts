/** Carries out the tasks of the keeper (compaction/keeper.ts). */
import { ownLogs } from '../../compaction/build.ts'
import type { Local, Task } from '../../compaction/keeper.ts'
import { recentLog } from '../../platform/logger/recent-log.ts'
import { sumOf } from '../../platform/metrics/histogram.ts'
import { cut as cutService } from '../../services/storage/cuts.ts'
import { unlessAborted } from '../../store/files/source.ts'
import { createRepairSource } from '../ref/mending.ts'
import { restOfBuild } from './pacing.ts'
import { request, type Site } from './site.ts'
import type { Storing } from './storing.ts'
import { runInThread } from './threads.ts'

type Of<Type> = Extract<Task, { type: Type }>

const DIVERGED = 'DIVERGED: this server has built other files for a cut than the majority, and fetches theirs'

/** @returns what `endTask` takes  @throws if the task has failed, or the signal is aborted */
export async function runTask(site: Site, storing: Storing, task: Task, signal: AbortSignal): Promise<Local | boolean> {
  switch (task.type) {
    case 'build':
      return build(site, storing, task, signal)
    case 'fetch':
      return fetch(site, storing, task, signal)
    case 'switch':
      await switchTo(site, storing, task, signal)
      return true
    case 'purge':
      await purge(site, storing, signal)
      return true
    case 'event':
      await unlessAborted(request(site, cutService.name, task.body), signal)
      return true
  }
}

async function build(
  site: Site,
  storing: Storing,
  { cut, position }: Of<'build'>,
  signal: AbortSignal,
): Promise<Local> {
  const { bases, state } = storing
  const from = performance.now()
  const begun = bases.sight
  const rest = (): number => restOfBuild(state.storage, begun, bases.sight.grown, site.space.isFull)
  try {
    const options = { cluster: site.engine.status().cluster!, cut, position, own: ownLogs(site.app) }
    const built = await runInThread(bases, { type: 'build', plan: await bases.planBuild(cut), options }, rest, signal)
    site.context.logger.tell('info', 'built a cut', { cut, position, ms: Math.round(performance.now() - from) })
    return built
  } catch (error) {
    await bases.discard()
    throw error
  }
}

/** Stages the newest base that another server has. A server has only bases on which a majority has agreed (K3). */
async function fetch(
  { context, engine, others }: Site,
  { bases, state }: Storing,
  { differs }: Of<'fetch'>,
  signal: AbortSignal,
): Promise<Local | false> {
  if (differs !== undefined) context.logger.error(differs, DIVERGED)
  const source = createRepairSource(context, others, 'base')
  try {
    const { cluster } = engine.status()
    const [newest] = ((await unlessAborted(source.bases(), signal)) ?? [])
      .filter((base) => base !== null)
      .filter((base) => base.cluster === cluster && base.cut > (bases.archive.base?.cut ?? 0))
      .filter((base) => state.storage.bases.every(({ cut, sha256 }) => cut !== base.cut || sha256 === base.sha256))
      .sort((a, b) => b.cut - a.cut)
    if (newest === undefined) return false
    const { cut, position, sha256 } = newest
    const from = performance.now()
    let bytes = 0
    const fetched = await bases.fetch({ cut, sha256 }, { source, signal, onBytes: (count) => (bytes += count) })
    if (fetched === null) return false
    context.logger.tell('info', 'fetched a cut', { cut, position, bytes, ms: Math.round(performance.now() - from) })
    return fetched
  } finally {
    source.close()
  }
}

function switchTo(site: Site, storing: Storing, { to }: Of<'switch'>, signal: AbortSignal): Promise<void> {
  const { context, rank, space, turns } = site
  const { cut, position, files } = to.manifest
  return turns.switch(signal.aborted || storing.isBehind() || space.isFull, async () => {
    const began = performance.now()
    await storing.bases.prepare({ cut, sha256: to.sha256 }, signal)
    signal.throwIfAborted()
    const from = storing.position()
    await unlessAborted(storing.switchTo(position), signal)
    signal.throwIfAborted()
    const bytes = sumOf(Object.values(files).flatMap(({ pieces, head }) => [...pieces, head].map((one) => one.bytes)))
    const fields = { rank, cut, position, bytes, ms: Math.round(performance.now() - began) }
    if (from < position) context.logger.tell('info', 'rebased on a cut', { ...fields, from })
    else context.logger.tell('info', 'switched to a cut', fields)
  })
}

/** The engine's part comes last, because the server counts as clean after it, also if it crashes then. */
async function purge({ context, rank, registry }: Site, storing: Storing, signal: AbortSignal): Promise<void> {
  await registry.purge()
  recentLog.clear()
  signal.throwIfAborted()
  await unlessAborted(storing.purge(), signal)
  signal.throwIfAborted()
  context.logger.tell('info', 'clean after an erasure', { rank, cut: storing.bases.archive.base?.cut ?? 0 })
}
