/**
 * Topics of the proxy. The name of a user or a channel is a topic of its own; the topics here belong to the cluster.
 */

/** The maximum length of a topic, bytes. Names have 64 characters, so at most 192 bytes. */
export const TOPIC_BYTES = 256

export const REPLICA_PREFIX = 'replica'

/** The topic for everything that a server publishes to the other servers. */
export const replicaTopic = (rank: number): string => `${REPLICA_PREFIX}/${rank}`

/** Whether a subscription switches those topics on. A shorter prefix, such as `r` or the empty one, does not. */
export const namesReplicas = (prefix: string): boolean => /^replica(\/\d{0,4})?$/.test(prefix)

/** A proxy subscribes to a topic that begins like this, and each server answers on it (proxy/roll-call.ts). */
export const ROLL_CALL_PREFIX = 'servers/roll-call/'

/** Announcements about the servers (the coordinator). */
export const SERVERS_TOPIC = 'servers'
