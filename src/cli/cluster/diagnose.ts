/** Finds out why a request gets no final answer. It names a missing majority only if one is missing. */
import { commandName } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { AskError } from '../../platform/net/ask.ts'
import { lacksWorker } from '../../protocol/errors.ts'
import { findContainers, isRunning } from './containers.ts'
import { type Cause, describeAbsence, presenceOf, reviving, whyDown } from './down.ts'
import { Failure } from './failure.ts'
import { isLocal } from './probe.ts'

/** Refusals that a missing process does not explain. */
const OWN_CAUSE = /disk|^too many (?!events)|^back end "(?!servers")/
const NO_QUORUM = /^no quorum/

/** @param said the description of the last refusal or of the timeout; it is the cause if no better one is found */
export async function diagnose(said: string, config: Config): Promise<Cause> {
  if (lacksWorker({ description: said }))
    return { what: said, advice: "start a worker at the service's port in BROKER_ROUTES, or remove the route" }
  const plain = { what: said.replace(/[;,] try again$/, ''), advice: `see ${commandName()} status` }
  if (OWN_CAUSE.test(said)) return plain
  const [broker, ref] = await Promise.all([presenceOf('broker', config), presenceOf('ref', config)])
  if (broker !== 'there') {
    const [what = '', advice = ''] = (await describeAbsence('broker', broker, config)).split(' — ')
    return { what, advice }
  }
  // With a client's key, or with REF_URL left as it is for a broker elsewhere, ref cannot be asked.
  if (config.keyFile !== null || isLocal(config.refUrl) !== isLocal(config.brokerUrls[0]!)) return plain
  if (ref === 'there') return (await askRef(config, plain.advice)) ?? plain
  if (ref === 'silent') return { what: `${plain.what}; ref does not answer`, advice: `see ${commandName()} doctor` }
  const down = await whyDown('ref', ref, config)
  if (down !== null) return NO_QUORUM.test(said) ? { ...down, what: `${plain.what}, and ref is down` } : down
  return (ref === 'refused' && isLocal(config.refUrl) ? await countContainers(config) : null) ?? plain
}

const tooFew = (running: number, total: number): string =>
  running === 0
    ? 'no server is running'
    : `no majority: only ${running} of ${total} servers ${running === 1 ? 'is' : 'are'} running`

async function askRef(config: Config, advice: string): Promise<Cause | null> {
  const { lacksMajority, readRef } = await import('../commands/status/read.ts')
  try {
    const { ref } = await readRef(config)
    const running = ref.servers.filter(({ alive }) => alive).length
    return lacksMajority(ref) ? { what: tooFew(running, ref.total), advice } : null
  } catch (error) {
    // The user may not have the cluster's key.
    if (error instanceof Failure || error instanceof StartError || error instanceof AskError) return null
    throw error
  }
}

async function countContainers(config: Config): Promise<Cause | null> {
  const servers = (await findContainers(config))?.filter(({ service }) => service === 'server') ?? []
  const running = servers.filter(isRunning).length
  if (servers.length === 0 || 2 * running > servers.length) return null
  return { what: tooFew(running, servers.length), advice: reviving(servers.filter((one) => !isRunning(one))) }
}
