/** The check of `doctor` that concerns the public files: whether they hold what their servers wrote. */
import { commandName } from '../../../platform/base/installation.ts'
import type { Config } from '../../../platform/config/config.ts'
import type { FileChange } from '../../../protocol/changes.ts'
import { isStarting } from '../../../protocol/status.ts'
import { fileOf, findChangedFiles } from '../../../store/directory/audit.ts'
import { givingUpAdvice, isOnlyCopy, noGoodCopy, startingAdvice } from '../../../store/directory/damage-tracker.ts'
import { serversIn } from '../../../store/files/server-folders.ts'
import { usesLogin } from '../../cluster/login.ts'
import { readStatus } from '../../cluster/status.ts'
import { type Finding, warning, wrong } from './finding.ts'

/** How many bytes at the end of a file are read if its server does not check it. `verify` reads everything. */
const READ_BYTES = 64 << 20

type Answer = { rank: number; changes: FileChange[]; isRunning?: boolean }

/** A server that has loaded its files knows best. The folders of all others are read here. */
export async function checkFiles(config: Config, present: ReadonlySet<string>): Promise<Finding[]> {
  // The other checks say why the servers cannot be asked.
  const answers = present.size > 0 ? await askServers(config).catch(() => []) : []
  const folders = usesLogin(config) ? [] : await serversIn(config.dataDir)
  const unasked = folders.filter((name) => !answers.some(({ rank }) => name === `server-${rank}`))
  const changed = await findChangedFiles(config.dataDir, unasked, READ_BYTES)
  const strays = changed
    .filter(({ isStray }) => isStray)
    .map((one) => warning('files', `${one.server}/${fileOf(one)} is not in the manifest`, 'move it away'))
  const read = changed
    .filter(({ isStray }) => !isStray)
    .map((one): Answer => {
      const { server, log, file, isLost, isMissing } = one
      const text = `${fileOf(one)} ${isMissing ? 'is missing' : 'does not contain what the server wrote'}`
      return {
        rank: Number(server.slice('server-'.length)),
        changes: [{ log: file ?? log, state: isLost ? 'lost' : 'repairing', text }],
      }
    })
  return [...findingsOf([...answers, ...read], isOnlyCopy(config)), ...strays]
}

async function askServers(config: Config): Promise<Answer[]> {
  const { rows } = await readStatus(config, { look: true })
  return rows.flatMap(({ rank, status }) => {
    if (status === null) return []
    const { changes } = status
    return isStarting(status.state) && !changes.some(({ state }) => state === 'lost')
      ? []
      : [{ rank, changes, isRunning: !isStarting(status.state) }]
  })
}

function findingsOf(answers: readonly Answer[], isAlone: boolean): Finding[] {
  const all = answers.flatMap(({ rank, changes }) => changes.map((change) => ({ rank, ...change })))
  const lost = new Set(all.filter(({ state }) => state === 'lost').map(({ log }) => log))
  const verify = `${commandName()} verify`
  const others = all
    .filter(({ log }) => !lost.has(log))
    .map(({ rank, state, text }) =>
      state === 'repaired'
        ? warning(
            'files',
            `server ${rank}: ${text}, and the server has repaired it`,
            'only read these files; a server undoes every change',
          )
        : wrong('files', `server ${rank}: ${text}`, `the server repairs it when it runs; then check with ${verify}`),
    )
  const isGivenUp = (log: string): boolean =>
    answers.some(({ changes, isRunning }) => isRunning && changes.some((change) => change.log === log))
  const adviceFor = (log: string): string =>
    isGivenUp(log) ? `wait. ${givingUpAdvice(isAlone)}` : startingAdvice(isAlone)
  return [...[...lost].map((log) => wrong('files', noGoodCopy(log), adviceFor(log))), ...others]
}
