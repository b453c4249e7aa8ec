/**
 * The identity of a cluster that begins with a backup, such as `5e1f09c2d7ab-b3fa9c01d77-p221-v7-r19`. After its random
 * part, it names the backup, that backup's position and highest view, and the first feature level. So every server
 * knows these before it has any line. Until the cluster is founded, a restored disk has `backup` as the first part.
 */

import { KEEP_IT } from './advice.ts'
import { firstFallbackOf, firstLevelOf, makeCluster } from './levels.ts'
import type { Cluster, View } from './replica.ts'

const UNFOUNDED = 'backup'
const FORM = /^[\w-]+?(-b[0-9a-f]+-p(\d+)-v(\d+)(?:-k\d+)?(?:-r\d+)?)$/

/** No origin up to `position` has a number above `views`. */
export type Past = { position: number; views: number }

/**
 * The identity on a restored disk.
 * @param old the cluster of which the backup was made
 * @param backup hexadecimal digits that tell it from other backups
 */
export const restoredIdentity = (old: Cluster, backup: string, { position, views }: Past): Cluster =>
  makeCluster(`${UNFOUNDED}-b${backup}-p${position}-v${views}`, firstLevelOf(old), firstFallbackOf(old))

export const isUnfounded = (cluster: Cluster): boolean => cluster.startsWith(`${UNFOUNDED}-`)

/** The identity of a new cluster on a restored disk. */
export const foundOn = (restored: Cluster, nonce: string): Cluster => nonce + restored.slice(UNFOUNDED.length)

export const isFoundedOn = (cluster: Cluster, restored: Cluster): boolean =>
  isUnfounded(restored) && !isUnfounded(cluster) && UNFOUNDED + FORM.exec(cluster)?.[1] === restored

/** Zeros for a cluster that began empty. */
export function pastOf(cluster: Cluster): Past {
  const [, , position = 0, views = 0] = FORM.exec(cluster) ?? []
  return { position: Number(position), views: Number(views) }
}

/** Whether, as far as its issuer knew, no server had installed any view before this one. */
export const isFounding = ({ after, marks = {} }: View): boolean =>
  after === 0 && Object.values(marks).every((mark) => mark === 0)

/** Why a restored disk cannot be used in a cluster that exists. */
export const describeLateRestore = (cluster: Cluster): string =>
  `this server has a restored backup, but ref or another server still has cluster ${cluster}, whose data may be ` +
  'newer. To keep that cluster, start this server with another DATA_DIR. To go back to the backup, stop all hosts, ' +
  `and move away the folder ref and the folders of the servers that were not restored. ${KEEP_IT}`
