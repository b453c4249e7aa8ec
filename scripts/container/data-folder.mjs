/** Finds a node's data. A volume may have been filled at one mount point, and then be mounted at another. */
import { existsSync, readFileSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { DATA, entriesOf } from './node.mjs'

/** The volume that the image declares. Compose keeps it for the next container of a service. */
export const IMAGE_VOLUME = '/default-data'

/** Where a volume may have the data. RabbitMQ's folder may have been mounted one level further down. */
const PLACES = ['', '/compasso', '/mnesia/compasso']

/** @returns {string[]} */
export const mounts = () =>
  readFileSync('/proc/self/mountinfo', 'utf8')
    .split('\n')
    .flatMap((line) => line.split(' ')[4] ?? [])

/** @param {string} folder */
export const isOnMount = (folder) => mounts().some((path) => `${resolve(folder)}/`.startsWith(`${path}/`))

/** @param {string} folder */
export const hasData = (folder) => entriesOf(folder).some((name) => /^(server-\d+|restored|restoring)$/.test(name))

/** One volume may be mounted twice. @param {string} folder */
const inodeOf = (folder) => `${statSync(folder).dev} ${statSync(folder).ino}`

/** @param {string} folder @returns {{ cluster?: string, position: number }} */
function checkpointIn(folder) {
  try {
    const server = entriesOf(folder).find((name) => /^server-\d+$/.test(name))
    return JSON.parse(readFileSync(`${folder}/${server}/server.json`, 'utf8')).checkpoint ?? { position: 0 }
  } catch {
    return { position: 0 }
  }
}

/** @param {string} copy @param {string} original */
function hasGoneOnFrom(copy, original) {
  const [newer, older] = [checkpointIn(copy), checkpointIn(original)]
  return newer.cluster !== undefined && newer.cluster === older.cluster && newer.position >= older.position
}

/**
 * The default of `DATA_DIR`.
 * @param {string | undefined} volume RabbitMQ's
 * @param {string[]} mounted
 * @returns {string}
 * @throws if several folders have data, unless it was copied to /data
 */
export function dataFolder(volume, data = DATA, ofImage = IMAGE_VOLUME, mounted = mounts()) {
  const all = [data, volume].flatMap((top) => (top ? PLACES.map((place) => top + place) : [])).filter(hasData)
  const found = all.filter((folder, at) => all.map(inodeOf).indexOf(inodeOf(folder)) === at)
  if (found.slice(1).some((other) => found[0] !== data || !hasGoneOnFrom(data, other)))
    throw new Error(`${found.join(' and ')} each have a cluster's data or a restored backup; choose one with DATA_DIR`)
  if (found[0] !== undefined) return found[0]
  const isDataUsed = entriesOf(data).length > 0 || mounted.includes(data)
  if (volume === undefined && !isDataUsed) return ofImage
  if (hasData(ofImage))
    throw new Error(
      `the data is in the image's volume ${ofImage}, and the new volume has none. To move it, start with ` +
        `DATA_DIR=${ofImage}, make a backup, and restore that with docker compose run, without the variable`,
    )
  if (volume === undefined) return data
  // Where both are mounted, the upper one is for the Erlang cookie, and may end with the pod.
  const own = mounted.includes(`${volume}/mnesia`) ? `${volume}/mnesia/compasso` : `${volume}/compasso`
  return mounted.includes(data) && !existsSync(own) ? data : own
}
