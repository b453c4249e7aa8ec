/**
 * Runs a whole cluster on one machine, with the same processes as under Docker. Starts them, restarts those that die, reports
 * when all are ready, and stops them in an order in which no process loses another one that it still needs.
 */

import { aborted } from '../../platform/base/waiting.ts'
import { createDoor, followsGuest, hasLostGuest } from '../../platform/config/access.ts'
import type { Config, Environment } from '../../platform/config/config.ts'
import { STARTS_CLOSED } from '../../platform/config/config.ts'
import { createLogger, type Logger } from '../../platform/logger/logger.ts'
import { requireAccess, warnIfOpen } from '../../platform/process/open-ports.ts'
import { onParentGone } from '../../platform/process/parent.ts'
import type { Readiness } from '../../platform/process/role.ts'
import { KILL_LIMIT_MS } from '../../platform/process/stop-limits.ts'
import { createClock } from '../../protocol/lamport.ts'
import { addresses, banner } from './banner.ts'
import { moveHealthPorts, prepare } from './checks.ts'
import { type Child, type ChildEvents, createChild } from './child.ts'
import { onEnter } from './enter.ts'
import { createFaults } from './faults.ts'
import { createOutput } from './output.ts'
import { type ProcessPlan, planCluster, STOP_ORDER } from './plan.ts'
import { awaitReadiness } from './readiness.ts'

/** The time limits for stopping, under 10 s in total. Servers need the longest: first, all of them reach the same position. */
const STOP_LIMIT_MS: Readonly<Record<ProcessPlan['role'], number>> = {
  client: 1500,
  console: 1500,
  amqp: 1500,
  listener: 2200,
  server: KILL_LIMIT_MS,
  broker: 1200,
  proxy: 1200,
  ref: 1200,
}

const OWN_NAME = 'cluster'

/**
 * Runs the cluster until SIGINT, SIGTERM or SIGHUP.
 * @returns null if the cluster was stopped cleanly, otherwise one line that says what went wrong
 * @throws {StartError} if a check before the start fails
 */
export async function runCluster(config: Config, env: Environment): Promise<string | null> {
  requireAccess(config)
  const usual = planCluster(config, env)
  const moved = await moveHealthPorts(config, usual)
  config.startsClosed = followsGuest(config) && hasLostGuest(config.dataDir)
  const plans = planCluster(config, config.startsClosed ? { ...env, [STARTS_CLOSED]: '1' } : env, moved)
  const lock = await prepare(config, plans)
  const names = plans.map(({ name }) => name)
  const output = createOutput(config, [OWN_NAME, ...names])
  const clock = createClock()
  const lines = { write: (line: string) => output.record(OWN_NAME, line.trimEnd()) }
  const logger = createLogger(config, OWN_NAME, lines, () => clock.now)
  for (const { name, healthPort } of usual.filter((plan) => moved.has(plan.name)))
    logger.warn(`port ${healthPort} is in use, so the health and the metrics of ${name} are on port ${moved.get(name)}`)
  const stopping = new AbortController()
  let failure: string | null = null
  let isReady = false
  const onStartFailure = (name: string, reason: string): boolean => {
    if (isReady) {
      logger.error({ child: name, reason }, 'could not start')
      return true
    }
    failure ??= `${name}: ${reason}`
    stopping.abort()
    return false
  }
  const becomes = awaitReadiness(names, logger, stopping.signal, () => {
    isReady = true
    announce(config, logger, plans)
  })
  const onReadiness = (name: string, readiness: Readiness): void => {
    clock.merge(readiness.clock)
    becomes(name, readiness.ready)
  }
  const faults = createFaults((name) => children.find(({ plan }) => plan.name === name), logger)
  const events: ChildEvents = {
    output,
    logger,
    onReadiness,
    onStartFailure,
    onStart: faults.started,
    onEnd(name) {
      if (name === 'console') faults.heal()
    },
    onLabRequest(name, request) {
      if (config.lab && name === 'console' && !stopping.signal.aborted) faults.take(request)
    },
  }
  const children: Child[] = plans.map((plan) => createChild(plan, events))
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stopping.abort())
  // `npm start | head`: nobody reads the output any more.
  process.stdout.on('error', () => stopping.abort())
  // A program that has started the cluster with an IPC channel wants it to stop when the program ends, for whatever reason.
  onParentGone(() => stopping.abort())

  if (!stopping.signal.aborted) {
    logger.tell('info', 'starting', { servers: config.replicas, bots: config.bots })
    for (const child of children) child.start()
    await aborted(stopping.signal)
    faults.stop()
  }
  if (failure === null) logger.tell('info', 'stopping: bots and console, servers, broker and proxy, ref', {})
  const isClean = await bringDown(children)
  await lock.release()
  if (failure !== null) return failure
  if (!isClean) return 'some processes did not stop in time and were killed'
  logger.tell('info', 'stopped', {})
  return null
}

function announce(config: Config, logger: Logger, plans: readonly ProcessPlan[]): void {
  logger.tell('info', 'cluster ready', config.logFormat === 'json' ? addresses(config, plans) : {})
  warnIfOpen(logger, config, createDoor(config))
  if (config.logFormat !== 'pretty') return
  const hasEnter = onEnter(() => process.stdout.write(banner(config, true)))
  process.stdout.write(banner(config, hasEnter))
}

/** @returns whether all processes ended by themselves */
async function bringDown(children: readonly Child[]): Promise<boolean> {
  let clean = true
  for (const roles of STOP_ORDER) {
    const group = children.filter(({ plan }) => roles.includes(plan.role))
    const stopped = await Promise.all(group.map((child) => child.stop(STOP_LIMIT_MS[child.plan.role])))
    clean &&= stopped.every(Boolean)
  }
  return clean
}
