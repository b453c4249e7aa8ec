/** Keeps the launcher from taking a single node's folder away from that node. */
import { isInImage, nodeCommand } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { describeGrowth, isSingleNodeFolder, markSingleNode } from '../../platform/process/node-mark.ts'

/**
 * The launcher lacks a node's AMQP listener, and its servers would take the folder from the node for good. So it runs a
 * single node's folder only if this start says with how many servers. A number above 1 in `.env` does not count,
 * because `.env.example` has one.
 * @param options those of the command line
 * @returns the configuration to start with
 * @throws {StartError}
 */
export function fitToFolder(
  config: Config,
  options: { servers?: string; bots?: string },
  say: (line: string) => void,
): Config {
  const { dataDir } = config
  const isOfNode = isSingleNodeFolder(config)
  // The launcher's server replaces the address by which a folder without a mark is recognised.
  markSingleNode(dataDir, isOfNode)
  if (!isOfNode) return config
  const node = isInImage() ? "the image's command node" : nodeCommand()
  if (config.replicas > 1 && options.servers === undefined && !process.env.REPLICAS)
    throw new StartError(
      `${dataDir} has a single node's data; run it with ${node}. To add servers to it for good, set REPLICAS=3 for one start`,
    )
  if (config.replicas > 1) {
    say(describeGrowth(dataDir, config.replicas))
    return config
  }
  say(`${dataDir} has a single node's data. To run it as before, stop this, and use ${node}`)
  return { ...config, bots: options.bots !== undefined || process.env.BOTS ? config.bots : 0 }
}
