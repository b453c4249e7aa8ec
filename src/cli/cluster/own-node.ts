/** Lets a command use the node on this host, whose peers and folders may have been given only to that process. */
import { existsSync } from 'node:fs'
import { type Config, ConfigError, loadConfig, readEnvironment } from '../../platform/config/config.ts'
import { readKeyNote } from '../../platform/keys/key-note.ts'
import { isListening } from '../../platform/net/listening.ts'
import { isMap } from '../../protocol/envelope.ts'
import { NODE_VARIABLES } from '../../protocol/node-variables.ts'
import { HEALTH_OFFSETS } from '../../protocol/ports.ts'

/** These run a cluster or change a stopped one, so they must get no folder that their user has not named. */
const ON_THEIR_OWN = /^(start|node|reset|restore|new-log|conformance|lamport|completion|version|help|-.*)$/
/** With one of these, the user has chosen the cluster. */
const CHOOSING = ['PEERS', 'BROKER_URL', 'REF_URL', 'KEY_FILE']
const LIMIT_MS = 3000

/** Runs a command with the node's values for the variables that are not set. */
export async function withOwnNode(command: string | undefined, run: () => Promise<void>): Promise<void> {
  const config = command === undefined || ON_THEIR_OWN.test(command) ? null : validConfig()
  if (config === null) return run()
  const env = readEnvironment()
  const told = CHOOSING.some((name) => env[name]) ? {} : await askNode(config)
  const names = NODE_VARIABLES.filter((name) => !env[name] && typeof told[name] === 'string')
  for (const name of names) process.env[name] = told[name] as string
  try {
    if (config.secret !== null) await useSecret(loadConfig())
    await inChosenCluster(command!, run)
  } finally {
    // The prompt runs many commands in one process.
    for (const name of names) delete process.env[name]
  }
}

/** A single address is the user's choice, unless the command would give it the keys in this host's folder. */
async function inChosenCluster(command: string, run: () => Promise<void>): Promise<void> {
  const config = validConfig()
  if (config === null || config.keyFile !== null || (config.brokerUrls.length === 1 && command !== 'keys')) return run()
  const { belongTo } = await import('../../platform/net/own-cluster.ts')
  belongTo(await (await import('./chosen.ts')).chooseCluster(config, command === 'doctor'))
  await run().finally(() => belongTo(null))
}

/** The command itself says what is wrong with the variables. */
function validConfig(): Config | null {
  try {
    return loadConfig()
  } catch (error) {
    if (error instanceof ConfigError) return null
    throw error
  }
}

async function askNode({ bindHost, healthPort, keysDir }: Config): Promise<Record<string, unknown>> {
  const host = bindHost === '0.0.0.0' ? '127.0.0.1' : bindHost
  const port = healthPort + HEALTH_OFFSETS.node
  // Most commands find no node, and need not load HTTP.
  if (healthPort === 0 || port > 65_535 || !(await isListening(`tcp://${host}:${port}`))) return {}
  const { getJson } = await import('../../platform/net/http.ts')
  const ask = async (token?: string): Promise<Record<string, unknown>> => {
    const answer = await getJson(`http://${host}:${port}/variables`, LIMIT_MS, token).catch(() => null)
    return isMap(answer) ? answer : {}
  }
  const told = await ask()
  if (!('note' in told)) return told
  const token = readKeyNote(port, told.note)?.token ?? (await import('./tokens.ts')).findMonitoringToken({ keysDir })
  return token === undefined ? told : ask(token)
}

/** On a host without a node, the secret stands in for the key's file. */
async function useSecret(config: Config): Promise<void> {
  const { ClusterKey, clusterKeyFile, keepClusterKey } = await import('../../platform/keys/cluster-key.ts')
  if (existsSync(clusterKeyFile(config.keysDir))) return
  const { keyOfSecret } = await import('../../platform/config/secret.ts')
  keepClusterKey(config.keysDir, new ClusterKey(keyOfSecret(config)!))
}
