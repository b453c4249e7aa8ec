/** Finds out why a request gets no final answer. It names a missing majority only if one is missing. */

import type { CallError } from '../../client/error.ts'
import { commandName } from '../../platform/base/installation.ts'
import { StartError } from '../../platform/base/start-error.ts'
import type { Config } from '../../platform/config/config.ts'
import { AskError } from '../../platform/net/ask.ts'
import { type Reason, withoutTryAgain } from '../../protocol/errors.ts'
import { Failure } from '../failure.ts'
import { foundOf } from '../terminal/diagnosis.ts'
import { findContainers, isRunning } from './containers.ts'
import { presenceOf, reviving, whyAbsent, whyDown } from './down.ts'
import { type Cause, isLocal } from './probe.ts'

/** Refusals that a missing process does not explain. */
const OWN_CAUSES: readonly (Reason | undefined)[] = ['call_running', 'worker_silent', 'overloaded', 'disk_full']

export type Symptom = Pick<CallError, 'description' | 'reason'>

/** @param symptom the last refusal or the timeout; it is the cause if no better one is found */
export async function diagnose(service: string, symptom: Symptom, config: Config): Promise<Cause> {
  const { description, reason } = symptom
  if (reason === 'no_worker') {
    const advice = config.brokerRoutes.has(service)
      ? "start a worker at the service's port in BROKER_ROUTES, or remove the route"
      : `start one, for example with ${commandName()} serve, or at its port in BROKER_ROUTES`
    return { what: description, advice }
  }
  const plain = { what: withoutTryAgain(description), advice: `see ${commandName()} status` }
  if (OWN_CAUSES.includes(reason)) return plain
  const [broker, ref] = await Promise.all([presenceOf('broker', config), presenceOf('ref', config)])
  if (broker !== 'there') return whyAbsent('broker', broker, config)
  // With a client's key, or with REF_URL left as it is for a broker elsewhere, ref cannot be asked.
  if (config.keyFile !== null || isLocal(config.refUrl) !== isLocal(config.brokerUrls[0]!)) return plain
  // In Docker, only containers can reach ref and the servers.
  const isHidden = ref === 'refused' && isLocal(config.refUrl)
  const what = (await askCluster(config, ref === 'there')) ?? plain.what
  const cause = (isHidden && what === plain.what ? await countContainers(config) : null) ?? { ...plain, what }
  // The servers go on without ref, so its absence is never the whole cause.
  if (ref === 'silent') return { what: `${cause.what}; ref does not answer`, advice: `see ${commandName()} doctor` }
  return (await whyDown('ref', ref, config)) === null ? cause : { ...cause, what: `${cause.what}, and ref is down` }
}

const tooFew = (running: number, total: number): string =>
  running === 0
    ? 'no server is running'
    : `no majority: only ${running} of ${total} servers ${running === 1 ? 'is' : 'are'} running`

/** @returns what ref or the servers know to be wrong, or null */
async function askCluster(config: Config, hasRef: boolean): Promise<string | null> {
  const { diagnoseStandstill, lacksMajority, readRoster, readStatus } = await import('./status.ts')
  try {
    // Somebody waits for this, and a server may be slow to answer. But without ref, only that shows which ones run.
    const { ref, rows } = hasRef ? { ...(await readRoster(config)), rows: [] } : await readStatus(config)
    const running = ref.servers.filter(({ alive }) => alive).length
    if (lacksMajority(ref)) return tooFew(running, ref.total)
    const standstill = diagnoseStandstill(rows)
    return standstill && foundOf(standstill)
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
