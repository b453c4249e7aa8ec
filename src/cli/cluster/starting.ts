/** Says how to start what does not run. The wrong command would give an empty cluster, or one of another shape. */
import { existsSync, statSync } from 'node:fs'
import { isInImage, nodeCommand, startCommand } from '../../platform/base/installation.ts'
import type { Config } from '../../platform/config/config.ts'
import { awaitsFounding, serverFolders } from '../../platform/disk/marks.ts'
import { isSingleNodeFolder } from '../../platform/process/node-mark.ts'
import { notedNodes, notedPeers } from '../../platform/process/peers-note.ts'
import { shellWord } from '../../protocol/display/shell.ts'

/** `processes` are separate ones on several hosts. Nothing says what will run on a `restored` backup. */
type Shape = 'node' | 'nodes' | 'launcher' | 'processes' | 'restored'

/** A running node tells commands its peers. For a stopped one, only its folder knows. */
function shapeOf(config: Config): Shape {
  const { peers, dataDir } = config
  if (peers.length > 0) return peers.length === 1 ? 'node' : 'nodes'
  if (isSingleNodeFolder(config)) return 'node'
  if (serverFolders(dataDir).length === 0) return awaitsFounding(dataDir) ? 'restored' : 'launcher'
  if (notedPeers(dataDir) === null) return 'launcher'
  return notedNodes(dataDir) === null ? 'processes' : 'nodes'
}

export const hasNodes = (config?: Config): boolean => config !== undefined && /^nodes?$/.test(shapeOf(config))

export const isSingleNode = (config?: Config): boolean => config !== undefined && shapeOf(config) === 'node'

/** The variables that lead to the data. They may have been given to this command alone, so a pasted line needs them. */
function placeOf({ dataDir }: Config): string {
  if (isInImage() || (serverFolders(dataDir).length === 0 && !awaitsFounding(dataDir))) return ''
  const given = ['DATA_DIR', 'KEYS_DIR', 'PORT_OFFSET', 'PEERS'].filter((name) => process.env[name])
  return given.map((name) => `${name}=${shellWord(process.env[name]!)} `).join('')
}

/** A node that another user starts leaves files which its own user cannot write. */
const isOfOtherUser = ({ dataDir }: Config): boolean =>
  serverFolders(dataDir).some((folder) => existsSync(folder) && statSync(folder).uid !== process.getuid?.())

/** What a person does to start the cluster of this configuration on its data. */
export function starterOf(config: Config): string {
  const [shape, place] = [shapeOf(config), placeOf(config)]
  if (isInImage()) return nodeCommand()
  if (shape === 'launcher') return place + startCommand()
  if (shape === 'processes') return 'the commands or services that ran its separate processes'
  if (shape === 'restored') return `${place}${nodeCommand()} for a node, or ${place}${startCommand()} for three servers`
  const peers = config.peers.length === 0 && shape === 'nodes' ? ` --peers ${notedNodes(config.dataDir)}` : ''
  const command = place + nodeCommand() + peers
  return isOfOtherUser(config) ? `its service, or as the owner of its data, ${command}` : command
}

/** The command that starts this node would not start a peer whose ports have another offset. */
const hasOtherOffset = ({ peers, brokerPort, proxyOutPort, refPort }: Config, urls: string): boolean =>
  peers.length > 1 && ![brokerPort, proxyOutPort, refPort].some((port) => new RegExp(`:${port}\\b`).test(urls))

/** The advice for an address at which nothing listens. @param urls such addresses of ZeroMQ, in one text */
export function startAdvice(config?: Config, urls?: string): string {
  if (config !== undefined && urls?.startsWith('tcp:') && hasOtherOffset(config, urls))
    return 'start that node as before, with its own DATA_DIR and PORT_OFFSET'
  if (config === undefined || shapeOf(config) === 'launcher')
    return `is the cluster running? Start it with ${isInImage() ? nodeCommand() : startCommand()}`
  const what = hasNodes(config) ? 'is a node running there?' : 'is the cluster running?'
  return `${what} Start it as before, for example with ${starterOf(config)}`
}
