/**
 * Topics of the proxy. The name of a user or a channel is a topic of its own; the topics here belong to the cluster.
 */

/** The maximum length of a topic, bytes. Names have 64 characters, so at most 192 bytes. */
export const TOPIC_BYTES = 256

/**
 * A server of a closed cluster adds this frame to each publication, so that its proxy closes first. A proxy that does
 * not know the frame drops the publication, or passes it only to its own host.
 */
export const CLOSED_FRAME = Buffer.from('local')

export const REPLICA_PREFIX = 'replica'

/** The topic for everything that a server publishes to the other servers. */
export const replicaTopic = (rank: number): string => `${REPLICA_PREFIX}/${rank}`

/** Whether a subscription switches those topics on. A shorter prefix, such as `r` or the empty one, does not. */
export const namesReplicas = (prefix: string): boolean => /^replica(\/\d{0,4})?$/.test(prefix)

/** A proxy subscribes to a topic that begins like this, and each server answers on it (proxy/roll-call.ts). */
export const ROLL_CALL_PREFIX = 'servers/roll-call/'

/** A proxy names its cluster in a roll call, which no client can make. */
const NAMING_PREFIX = `${ROLL_CALL_PREFIX}cluster/`

export const namingTopic = (cluster: string, nonce: string): string => `${NAMING_PREFIX}${cluster}/${nonce}`

/** Null for any other topic, and empty if the proxy names no cluster. */
export const clusterOfTopic = (topic: string): string | null =>
  topic.startsWith(NAMING_PREFIX) ? topic.slice(NAMING_PREFIX.length).split('/')[0]! : null

/** Announcements about the servers (the coordinator). */
export const SERVERS_TOPIC = 'servers'
