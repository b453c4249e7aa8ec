/**
 * Starts the console. What must run without a visitor is here: the check of the cluster, the history of the queues,
 * and the list of processes. The HTTP side (serve.ts) has most of the console's code, so this file does not import it.
 */

import { isIP } from 'node:net'
import { connect } from '../client/client.ts'
import { withCredentials } from '../client/credentials.ts'
import { KEEPS_LARGE } from '../client/payload-reader.ts'
import { watchCluster } from '../client/readiness.ts'
import { SHARED_CLOCK } from '../client/shared-clock.ts'
import { type HeldPort, holdPort } from '../http/gateway/held-port.ts'
import { isDoneWithin } from '../platform/base/done-within.ts'
import { everySecond } from '../platform/base/every-second.ts'
import { readCompose } from '../platform/config/compose.ts'
import { monitoringToken } from '../platform/keys/tokens.ts'
import type { Logger } from '../platform/logger/logger.ts'
import { ownClock } from '../platform/net/ask.ts'
import { shareKeys } from '../platform/net/share-keys.ts'
import type { RoleContext } from '../platform/process/role.ts'
import { announceCluster } from './announce.ts'
import { startRecording } from './queues/recording.ts'
import type { Serving } from './serve.ts'
import { createOutageLog } from './watch/outage.ts'
import { findProcesses } from './watch/processes.ts'
import { keepRoster } from './watch/roster.ts'
import { askWith } from './watch/servers.ts'

/** When the process stops, calls in flight get GRACE_MS, and their answers LEAVE_MS. The launcher waits for 1.5 s in total. */
const GRACE_MS = 1000
const LEAVE_MS = 200
/** People need the console most while the servers are in trouble, so guests wait only this long for their first answer. */
const FIRST_ANSWER_MS = 3000

/** @param loadsOnDemand whether the HTTP side is loaded at the first connection. Many nodes never get one. */
export async function startConsole(context: RoleContext, loadsOnDemand = false): Promise<void> {
  const { config, logger, clientKey, clusterKey, onStop, setHealth, setClock, measure } = context
  // A plug-in may be faulty, or replace the queues, so plug-ins are loaded at once.
  const app = config.servicesDir === null ? undefined : await (await import('./application.ts')).loadApplication(config)
  const options = {
    broker: config.brokerUrls,
    proxy: config.proxyOutUrls,
    ...withCredentials(clientKey),
    [SHARED_CLOCK]: ownClock,
    [KEEPS_LARGE]: true,
    log: logger,
    exactPayloads: true,
  }
  const client = connect(options)
  const keys = await shareKeys(context, 'console')
  setClock(() => client.clock)
  const stopping = new AbortController()
  let ready = false
  let why: string | undefined = 'the cluster has not been asked yet'
  const processes = findProcesses(config.healthAddresses, monitoringToken(clusterKey))
  askWith(clusterKey.credentials)
  const roster = keepRoster(config.refUrl, processes)
  const hasQueues = app === undefined || app.watch !== undefined
  const recording = hasQueues ? startRecording(context, client, stopping.signal) : null
  const health = () => ({ ready, ...(why !== undefined && { why }), clock: client.clock })

  const heard = Promise.withResolvers<void>()
  setTimeout(heard.resolve, FIRST_ANSWER_MS).unref()

  let serving: Serving | undefined
  const load = async (): Promise<Serving> => {
    const { createServing } = await import('./serve.ts')
    return createServing(context, {
      client,
      options,
      app,
      keys,
      processes,
      roster,
      recording,
      health,
      heard: heard.promise,
    })
  }
  const serveWhenWanted = async (held: HeldPort): Promise<void> => {
    await held.wanted
    const loaded = await load()
    await loaded.gateway.takeOver(held)
    serving = loaded
  }
  const counts = (): Counts => serving?.gateway.counts() ?? { calls: 0, streams: 0 }
  measure(() => {
    const { calls, streams } = counts()
    return { http_calls_total: calls, connections: { streams } }
  })
  // A name such as `localhost` may stand for several addresses, and only the gateway listens on all of them.
  const held = loadsOnDemand && isIP(config.bindHost) !== 0 ? await holdPort(config.bindHost, config.httpPort) : null
  if (held === null) serving = await load()
  // If the loading fails, the error ends the console like any other that nobody has caught.
  else void serveWhenWanted(held)
  const port = held?.port ?? (await serving!.gateway.listen(config.bindHost, config.httpPort))
  onStop(async () => {
    stopping.abort()
    setHealth(false, { why: 'stopping' })
    held?.close()
    const closed = serving?.gateway.close() ?? Promise.resolve()
    // Calls that are not answered by then fail, and these errors are sent too.
    await Promise.all([client.close(GRACE_MS), serving?.closeClients(GRACE_MS)])
    if (!(await isDoneWithin(closed, LEAVE_MS))) serving?.gateway.cut()
    await closed
  })
  const where = { host: config.bindHost, port, brokers: config.brokerUrls }
  logger.tell('info', 'listening; waiting for a server to answer', where)
  const logOutage = createOutageLog(logger, config, clientKey, processes)
  void watchCluster(client, stopping.signal, (nowReady, reason) => {
    if (nowReady !== ready) {
      // A process can be reported as down only if it has been seen once.
      void processes.list()
      void roster.refresh()
    }
    if (nowReady) heard.resolve()
    logOutage(reason)
    ready = nowReady
    why = reason
    setHealth(ready, reason === undefined ? {} : { why: reason })
  })
  const compose = readCompose()
  if (compose?.number === 1)
    void announceCluster({ config, logger }, compose, async () => (ready ? processes.list() : []), stopping.signal)
  onStop(report(logger, counts))
}

type Counts = { calls: number; streams: number }

/** Logs the number of calls once per second, if there were any. @returns a function that ends this */
function report(logger: Logger, counts: () => Counts): () => void {
  let reported = 0
  return everySecond(() => {
    const { calls, streams } = counts()
    if (calls > reported) logger.tell('info', 'took calls', { calls: calls - reported, streams })
    reported = calls
  })
}
