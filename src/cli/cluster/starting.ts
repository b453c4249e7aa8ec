/** Says how to start what does not run. With peers that is a node, for which `npm start` is the wrong command. */
import { nodeCommand, startCommand } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'

export const hasNodes = (config?: Config): boolean => config !== undefined && config.peers.length > 0

export const starterOf = (config?: Config): string => (hasNodes(config) ? nodeCommand() : startCommand())

/** The advice for an address at which nothing listens. */
export const startAdvice = (config?: Config): string =>
  hasNodes(config)
    ? `is a node running there? Start it as before, for example with ${nodeCommand()}`
    : `is the cluster running? Start it with ${startCommand()}`
