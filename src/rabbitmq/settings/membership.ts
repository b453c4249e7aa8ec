/** What `cluster.ts` tells the node that starts after it. */
import type { Environment } from '../../platform/config/config.ts'

/** It has JSON. Only a container's entry point sets it. */
export const MEMBERSHIP = 'COMPASSO_RABBITMQ_CLUSTER'

export type Membership = {
  /** Whether its cluster stands in for one of RabbitMQ. */
  isMember?: boolean
  /** Whether it serves as a cluster of one until its peers come, which may wait for its health. */
  beginsAlone?: boolean
  /** The number of nodes that RabbitMQ's cluster was to have, if that is stated and above 1. */
  targetSize?: number
}

export const membershipIn = (env: Environment): Membership => JSON.parse(env[MEMBERSHIP] || '{}')
