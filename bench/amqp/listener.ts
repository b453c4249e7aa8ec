/** A cluster as a program for RabbitMQ sees it. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { Cluster, Version } from '../cluster.ts'
import { root } from '../revision.ts'
import type { System } from '../system.ts'

/** Those of the versions that have a listener, with that switched on. */
export const withListeners = (versions: readonly Version[]): Version[] =>
  versions.filter((one) => existsSync(join(one.root, 'src/amqp/listener'))).map((one) => ({ ...one, amqp: true }))

/** The load comes from RabbitMQ's driver, which gets only another address. */
export const throughListener = async ({ name, pids, amqpUrl }: Cluster): Promise<System> => ({
  name,
  pids,
  driver: join(root, 'bench/peers/rabbitmq.mjs'),
  target: { urls: [await amqpUrl()] },
})
