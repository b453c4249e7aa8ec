/** The steps of a salvage. README.md has the invariants. */

import {
  closeSync,
  copyFileSync,
  existsSync,
  fsyncSync,
  lstatSync,
  openSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { basename, join, relative } from 'node:path'
import { salvageCommand } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { syncPathSync } from '../../platform/disk/atomic.ts'
import { isFull } from '../../platform/disk/full.ts'
import { type DirectoryLock, lockDirectory } from '../../platform/disk/lock.ts'
import { serverFolders } from '../../platform/disk/marks.ts'
import { readSpace } from '../../platform/disk/space.ts'
import { notedPeers } from '../../platform/process/peers-note.ts'
import { KEEP_IT, START_EMPTY } from '../../protocol/advice.ts'
import { showBytes } from '../../protocol/display/files.ts'
import type { Application } from '../../protocol/service.ts'
import { loadState, stateFile } from '../../ref/state-file.ts'
import type { State } from '../../services/index.ts'
import { asideName, makeAside } from '../../store/directory/aside.ts'
import { logCheckpointPath, restoredPath, salvagedPath } from '../../store/directory/format.ts'
import { type CheckedFile, checkJson, isDamaged, sizeOf } from './blocks.ts'
import { checkCorrections } from './corrections.ts'
import { commit, completeInstallation, stagingOf } from './install.ts'
import { type JournalRemains, readJournalRemains } from './journal.ts'
import { closeKeys, surveyKeys } from './keys.ts'
import { linkOrCopy } from './output.ts'
import { rebuild } from './rebuild.ts'
import { describeFindings, type Findings } from './report.ts'
import { type Survey, surveyDirectory } from './survey.ts'

export const REPORT_FILE = 'report.txt'

export type SalvageOptions = {
  dataDir: string
  keysDir: string
  app: Application<State>
  /** Whether CLUSTER_SECRET is given. */
  hasSecret: boolean
  /** Whether the operator states that no other server has a copy (N7). */
  isLastCopy: boolean
  /** Shows the report, and returns if the operator agrees. */
  agree(report: readonly string[]): Promise<void>
}

/** `aside` has the damaged files and the report; it is null if nothing was damaged. */
export type Salvaged = { aside: string | null; wasInterrupted: boolean; hasOpenErasures: boolean }

/** @throws {StartError}, errors of the file system, and those of `agree` */
export async function salvage(options: SalvageOptions): Promise<Salvaged> {
  const { dataDir } = options
  const wasInterrupted = existsSync(salvagedPath(dataDir))
  if (!wasInterrupted) findDirectory(dataDir)
  const locks: DirectoryLock[] = []
  try {
    // A node that is started meanwhile ends at the lock of ref.
    for (const place of [join(dataDir, 'ref'), dataDir, ...serverFolders(dataDir)])
      locks.push(await lockDirectory(place))
    if (wasInterrupted) completeInstallation(dataDir)
    const isLastCopy = options.isLastCopy && !wasInterrupted
    return { ...(await salvageLocked({ ...options, isLastCopy }, findDirectory(dataDir))), wasInterrupted }
  } finally {
    for (const lock of locks) await lock.release()
  }
}

function findDirectory(dataDir: string): string {
  const [directory, ...others] = [...serverFolders(dataDir), restoredPath(dataDir)].filter(existsSync)
  if (directory === undefined) throw new StartError(`${dataDir} has no server's folder — set DATA_DIR as for the node`)
  if (others.length > 0) throw severalServers(dataDir)
  if (existsSync(logCheckpointPath(directory)))
    throw new StartError(`${directory} follows the log at LOG_URL, and needs no salvage. ${START_EMPTY}`)
  return directory
}

const severalServers = (dataDir: string): StartError =>
  new StartError(
    `${dataDir} belongs to a cluster of several servers, which repair each other: start them all. ` +
      'Only if no other copy is left, stop them all, keep the most complete folder server-N, and move all others away, ' +
      `and on the other hosts the folder ref too. Then run ${salvageCommand()} --last-copy. ${KEEP_IT}`,
  )

async function salvageLocked(options: SalvageOptions, directory: string): Promise<Omit<Salvaged, 'wasInterrupted'>> {
  const { dataDir, keysDir, app, isLastCopy } = options
  const survey = await surveyDirectory(directory, app)
  const journal = readJournalRemains(survey.inner)
  const unproven = checkCorrections(survey, journal)
  const refPath = stateFile(join(dataDir, 'ref'))
  const refFile = existsSync(refPath) && isDamaged(checkJson(refPath)) ? refPath : null
  const ranks = (refFile === null ? loadState(refPath)?.ranks : undefined) ?? journal.view?.ranks ?? []
  const hasPeers = ranks.length > 1 || (journal.view?.quorum ?? 1) > 1 || notedPeers(dataDir) !== null
  if (hasPeers && !isLastCopy && directory !== restoredPath(dataDir)) throw severalServers(dataDir)

  const keys = surveyKeys(keysDir, options.hasSecret)
  const mustRebuild = isLastCopy || survey.otherDamage !== null || survey.damaged.some(({ wrong }) => wrong.size > 0)
  const staging = stagingOf(directory)
  rmSync(staging, { recursive: true, force: true })
  if (!mustRebuild && survey.damaged.length + keys.paths.length === 0 && refFile === null)
    return { aside: null, hasOpenErasures: false }
  if (mustRebuild && (lstatSync(directory).isSymbolicLink() || statSync(directory).dev !== statSync(dataDir).dev))
    throw new StartError(
      `${directory} is a link or a mount — copy it into an empty DATA_DIR, with the folder keys, and salvage that`,
    )
  try {
    const rebuilt = mustRebuild ? await rebuild(survey, journal, app, staging) : null
    const findings = { dataDir, survey, rebuilt, keys, refFile, unproven }
    const report = describeFindings(findings)
    await options.agree(report)
    const aside = await keepAside(rebuilt === null ? directory : staging, findings, journal, report)
    closeKeys(keysDir, keys)
    if (rebuilt === null) {
      for (const file of survey.damaged) correctInPlace(file)
      if (refFile !== null) rmSync(refFile)
      return { aside, hasOpenErasures: false }
    }
    commit(dataDir, directory)
    completeInstallation(dataDir)
    return { aside: join(restoredPath(dataDir), relative(staging, aside)), hasOpenErasures: rebuilt.hasOpenErasures }
  } catch (error) {
    rmSync(staging, { recursive: true, force: true })
    throw isFull(error as Error) ? await lackOfSpace(dataDir, survey) : error
  }
}

/** @returns the folder that has the damaged files and the report */
async function keepAside(
  directory: string,
  { survey, rebuilt, keys, refFile }: Findings,
  journal: JournalRemains,
  report: readonly string[],
): Promise<string> {
  const aside = await makeAside(directory)
  const damaged = [...survey.damaged.map(({ path }) => path), ...keys.paths, ...(refFile === null ? [] : [refFile])]
  const lacksJournal = survey.otherDamage !== null || rebuilt?.discarded != null
  const journals = lacksJournal ? journal.paths.filter((path) => !path.endsWith('.free')) : []
  // A link would change with a file that is corrected in place.
  const keep = rebuilt === null ? copyFileSync : linkOrCopy
  try {
    const byName = new Map(
      [...damaged, ...journals].filter(existsSync).map((path) => [asideName(basename(path)), path]),
    )
    for (const [name, path] of byName) keep(path, join(aside, name))
    writeFileSync(join(aside, REPORT_FILE), `${report.join('\n')}\n`)
    for (const name of [...byName.keys(), REPORT_FILE, '']) syncPathSync(join(aside, name))
  } catch (error) {
    rmSync(aside, { recursive: true, force: true })
    throw error
  }
  return aside
}

/** Each block differs from the stored one in one bit, so a torn write leaves either of the two. */
function correctInPlace({ path, corrected }: CheckedFile): void {
  const descriptor = openSync(path, 'r+')
  try {
    for (const [at, block] of corrected) writeSync(descriptor, block, 0, block.length, at)
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/** A state file with a full id window has about this size. */
const STATE_BYTES = 16 << 20

async function lackOfSpace(dataDir: string, { parts, stateFile: state, stored }: Survey): Promise<StartError> {
  // After a crash, any live file may lack lines, and is then copied too.
  const copied = [...parts.values()]
    .flat()
    .filter((part) => isDamaged(part) || (part.isLive && stored?.window === undefined))
  const needed = copied.reduce((sum, { path }) => sum + sizeOf(path), Math.max(STATE_BYTES, state?.size ?? 0))
  const { free } = await readSpace(dataDir)
  return new StartError(
    `the disk of ${dataDir} is full: the salvage needs about ${showBytes(needed)}, and ${showBytes(free)} are free — ` +
      'free or add space, or copy the folder to a larger disk, and run this again',
  )
}
