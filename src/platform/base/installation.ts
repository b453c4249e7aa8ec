/** How this copy of Compasso was installed, so that every hint names a command that works and a file that exists. */
import { existsSync, readFileSync, realpathSync } from 'node:fs'
import { hostname } from 'node:os'
import { delimiter, dirname, join, relative, resolve, sep } from 'node:path'
import { shellWord } from '../../protocol/display/shell.ts'
import { packageRoot } from './version.ts'

export type Installation = {
  command: string
  start: string
  /** The folder with docs/ and .env.example, as a person reaches it; empty if that is the current folder. */
  folder: string
}

/** Where a copy is, and where its user stands. `path` is the variable PATH. */
export type InstallLocation = {
  root: string
  cwd: string
  path: string
  /** Absent in the containers of docker-compose.yml. */
  host?: { name: string; isPod: boolean }
}

const NPX = 'npx compasso'
const NPM_START = 'npm start'
const COMPOSE_UP = 'docker compose up'
const DOCKER_RUN = 'docker run compasso'
const LOCAL_LINKS = join('node_modules', '.bin')

export function findInstallation({ root, cwd, path, host }: InstallLocation): Installation {
  const program = join(root, 'bin', 'compasso.mjs')
  // The image has another entry point. Its user stands on the host, in the checkout.
  if (!existsSync(program) && existsSync(join(root, 'scripts', 'container.mjs')))
    return { ...commandsOfImage(host), folder: '' }
  const around = foldersAround(cwd)
  const folder = around.includes(root) || foldersAround(root).includes(cwd) ? relative(cwd, root) : root
  if (around.includes(root) && existsSync(join(root, 'compasso')))
    return { command: `${folder || '.'}/compasso`, start: NPM_START, folder }

  const isOurs = (link: string | undefined): boolean =>
    link !== undefined && existsSync(link) && realpathSync(link) === program
  const firstIn = (folders: string[]): string | undefined =>
    folders.map((one) => join(one, 'compasso')).find(existsSync)
  // npm puts the project's links into PATH while it runs a command, but the user's shell does not have them.
  const shellPath = path.split(delimiter).filter((one) => !one.endsWith(LOCAL_LINKS))
  const links = ['.', '../.bin', '../../../bin'].map((one) => join(root, one, 'compasso'))
  // Where npx does not find this copy, it fetches an unrelated package called compasso. A path is always safe.
  let command = shellWord(links.find(isOurs) ?? program)
  if (isOurs(firstIn(shellPath))) command = 'compasso'
  else if (isOurs(firstIn(around.map((one) => join(one, LOCAL_LINKS))))) command = NPX
  return { command, start: `${command} start`, folder }
}

function commandsOfImage(host: InstallLocation['host']): Omit<Installation, 'folder'> {
  if (host === undefined) return { command: `docker compose exec ${service()} compasso`, start: COMPOSE_UP }
  if (host.isPod) return { command: `kubectl exec -it ${host.name} -- compasso`, start: 'kubectl apply' }
  // The host name is the container's id, unless somebody has chosen one.
  const container = /^[\da-f]{12}$/.test(host.name) ? host.name : 'CONTAINER'
  return { command: `docker exec -it ${container} compasso`, start: DOCKER_RUN }
}

/** A folder and all folders above it, the nearest first. */
const foldersAround = (folder: string): string[] =>
  dirname(folder) === folder ? [folder] : [folder, ...foldersAround(dirname(folder))]

/** The service in which to run commands. Whoever works in a server's container may do so because ref is down. */
function service(): string {
  const first = existsSync('/proc/1/cmdline') ? readFileSync('/proc/1/cmdline', 'utf8') : ''
  return first.includes('container.mjs\0server\0') ? 'server' : 'ref'
}

let found: Installation | undefined

function installation(): Installation {
  found ??= findInstallation({
    root: packageRoot(),
    cwd: currentFolder(),
    path: process.env.PATH ?? '',
    ...(!process.env.COMPOSE_DATA_DIR && { host: { name: hostname(), isPod: 'KUBERNETES_PORT' in process.env } }),
  })
  return found
}

/** The current folder may have been deleted. */
function currentFolder(): string {
  try {
    return process.cwd()
  } catch {
    return sep
  }
}

/** What a person types to run the command line, without arguments. */
export const commandName = (): string => installation().command

/** The command line for a cluster that is yet to start. It will run in another container than this one. */
export const commandAfterStart = ({ command, start }: Installation = installation()): string =>
  start === DOCKER_RUN ? 'docker exec -it CONTAINER compasso' : command

/** Whether this runs in a container. Its user types commands on the host, where variables do not reach it. */
export const isInImage = ({ start }: Installation = installation()): boolean => /^(docker|kubectl) /.test(start)

/** What a person types to start the cluster. */
export const startCommand = (): string => installation().start

/** What a person types to start a node again. A new container would lack the volume and the variables of the old one. */
export function nodeCommand(copy: Installation = installation()): string {
  if (copy.start === DOCKER_RUN) return 'docker start CONTAINER, or the same docker run as before, with its volume'
  return isInImage(copy) ? copy.start : `${copy.command} node`
}

/** What a person types to wipe a stopped cluster, which has no container in which to `exec`. */
export function resetCommand({ command, start }: Installation = installation()): string {
  if (start === DOCKER_RUN) return 'docker run --rm -it -v VOLUME:/data compasso compasso reset'
  return `${start === COMPOSE_UP ? 'docker compose run --rm ref compasso' : command} reset`
}

/**
 * What a person types to salvage a stopped node. Its container is stopped or restarts again and again, so the command
 * runs in another one, with the same image and volumes.
 * @param dataDir that of the node, if it has set one
 */
export function salvageCommand(
  { command, start }: Installation = installation(),
  dataDir: string | undefined = process.env.DATA_DIR,
  container: () => string = ownContainer,
): string {
  const variable = dataDir ? `DATA_DIR=${shellWord(resolve(dataDir))} ` : ''
  if (start === COMPOSE_UP) return 'docker compose down && docker compose run --rm ref compasso salvage'
  const pod = /^kubectl exec -it (\S+)/.exec(command)?.[1]
  if (pod !== undefined)
    return `kubectl debug -it ${pod} --copy-to=${pod}-salvage --same-node --container=node -- compasso salvage`
  if (start !== DOCKER_RUN) return `${variable}${command} salvage`
  const id = container()
  const image = `$(docker inspect -f "{{.Image}}" ${id})`
  return `docker stop ${id} && docker run --rm -it --volumes-from ${id} ${variable && `-e ${variable}`}${image} compasso salvage`
}

/** Docker mounts a container's host name from a folder that has the container's id, whatever that name is. */
function ownContainer(): string {
  const mounts = existsSync('/proc/self/mountinfo') ? readFileSync('/proc/self/mountinfo', 'utf8') : ''
  const id = /\/([\da-f]{12})[\da-f]{52}\/(?:userdata\/)?hostname /.exec(mounts)?.[1]
  return id ?? (/^[\da-f]{12}$/.test(hostname()) ? hostname() : 'CONTAINER')
}

/** Where a person finds a file of the package, such as `docs/reference/http.md` or `.env.example`. */
export const packageFile = (name: string): string => join(installation().folder, name)

const WRITTEN = /((?:\b[A-Z_]+=\S+ )*)\.\/compasso|npm start(?: --(?= ))?|docs\/[\w/-]+\.md|\.env\.example/g

/** Adapts a help text that is written for the checkout. It is only for fixed texts, never for text from users. */
export function adaptHelp(text: string, { command, start, folder }: Installation = installation()): string {
  const isInDocker = start === COMPOSE_UP || start === DOCKER_RUN
  // Compose has no options for the cluster, only variables.
  const possible = isInDocker ? text.replace(/^ *npm start -- .*\n/gm, '') : text
  return possible.replace(WRITTEN, (written, variables: string | undefined) => {
    if (written.startsWith(NPM_START)) return start === NPM_START ? written : start
    if (variables === undefined) return join(folder, written)
    if (variables && command.startsWith('kubectl ')) return command.replace('-- ', () => `-- env ${variables}`)
    if (!isInDocker) return variables + command
    return command.replace('exec ', () => `exec ${variables.replace(/\S+/g, '-e $&')}`)
  })
}
