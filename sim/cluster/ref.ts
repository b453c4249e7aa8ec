/**
 * The simulated `ref`: the real decisions, on a disk that survives restarts unless the weather erases it. Its process may be
 * paused, and then finds the messages that have arrived in the meantime. It may also die in the middle of a step.
 */

import { pauseOf, type RefEffect, type RefInput, refStep } from '../../src/core/ref/ref.ts'
import { createRefState } from '../../src/core/ref/state.ts'
import { isOfOtherCluster } from '../../src/core/ref/trust.ts'
import type { Data } from '../../src/protocol/envelope.ts'
import { type Instance, NO_CLUSTER, type Report, sameView, type View } from '../../src/protocol/replica.ts'
import { Slack } from '../../src/protocol/slack.ts'
import { setTimer } from '../weather/cpu.ts'
import { carry } from '../weather/network.ts'
import { CARELESS_PROFILE, RESTORES_PROFILE } from '../weather/weather.ts'
import { countFault, note, type World } from '../world.ts'
import { closeConnections } from './deputy.ts'
import { feed } from './server.ts'
import type { Cluster, SimRef } from './types.ts'

type Request = { input: RefInput; answer?: (data: Data) => void }

const TICK_MS = 100

export function createRef(world: World, configured: number, cluster: () => Cluster): SimRef {
  const { schedule, random } = world
  let life = 0
  let inbox: Request[] = []
  /** Whether this `ref` has ever known of an installed view, even if it has lost its state since. */
  let isFounded = false

  const run = ({ input, answer }: Request): RefEffect[] => {
    if (ref.state === null) return []
    const effects = refStep(ref.state, schedule.now, random.text(), input)
    isFounded ||= ref.state.installed.size > 0
    const dies = ref.doomed && effects.some(({ type }) => type === 'push')
    const left = dies ? random.between(0, effects.length - 1) : effects.length
    for (const effect of effects.slice(0, left)) {
      if (effect.type === 'persist') ref.persisted = structuredClone(effect.state)
      if (effect.type === 'log') note(world, 'ref', `${effect.text} ${JSON.stringify(effect.fields)}`)
      if (effect.type === 'push') push(effect.view, effect.to)
      if (effect.type !== 'reply') continue
      if (input.type === 'heartbeat') checkTold(input.report, effect.data.view as View | null)
      answer?.(effect.data)
    }
    if (!dies) return effects
    countFault(world, 'crash of ref in a step')
    ref.kill()
    ref.restartLater()
    return []
  }
  const checkTold = (server: Pick<Report, 'cluster' | 'instance'>, view: View | null): void => {
    if (isFounded || view === null || server.cluster !== NO_CLUSTER) return
    if (!view.members.some(({ instance }) => instance === server.instance))
      cluster().check.fail(`J6: ref gives ${server.instance}, which is no member, an identity that may not last`)
  }
  const push = (view: View, to: Instance[]): void => {
    const { check } = cluster()
    // Pushing a view before it is on disk would be safe, but after a crash of ref every server would have to join again.
    const saved = ref.persisted?.view ?? null
    if (!sameView(view, saved) && !(saved !== null && saved.number > view.number))
      check.fail(`ref sends view ${view.number} before it is on ref's disk`)
    for (const server of cluster().servers) {
      const { replica } = server
      if (replica === null || !to.includes(replica.instance)) continue
      checkTold(replica, view)
      carry(world, 'ref', server.name, 'direct', () => feed(cluster(), server, { type: 'view', view }))
    }
  }
  const take = (request: Request): void => {
    if (ref.pausedUntil > schedule.now || inbox.length > 0) inbox.push(request)
    else run(request)
  }
  /** After a pause, the process finds its timer due and messages waiting, and may take either first. */
  const tick = (slackMs: number): void => {
    if (ref.pausedUntil > schedule.now) return
    const waiting = inbox
    inbox = []
    const due: Request = { input: { type: 'tick', slackMs } }
    const requests = waiting.length > 0 && random.chance(0.5) ? [...waiting, due] : [due, ...waiting]
    for (const request of requests) run(request)
  }
  const ref: SimRef = {
    state: null,
    persisted: null,
    pausedUntil: 0,
    doomed: false,
    isGone: false,
    configured,
    heartbeat(beat, answer) {
      const input: RefInput = { type: 'heartbeat', ...beat, name: `server-${beat.report.rank}` }
      take({ input, answer })
    },
    askRank({ rank, beside }, of) {
      const name = `server-${rank}`
      const disks = of === NO_CLUSTER ? beside : [{ rank, cluster: of, name }]
      const input: RefInput = { type: 'rank', name, exclude: [], disks }
      const lease = ref.state?.reservations.get(name)
      const answer = (data: Data): void => {
        const given = data.rank
        const isStranger = isOfOtherCluster(of, data)
        if (isStranger && (ref.state?.reservations.get(name) ?? lease) !== lease)
          cluster().check.fail(`J1: ref reserves rank ${given} for a stranger`)
        if (!isStranger && given !== rank) cluster().check.fail(`ref gives rank ${given} to ${name}`)
      }
      take({ input, answer })
    },
    leave: (instance) => take({ input: { type: 'leave', instance } }),
    forget(rank) {
      if (ref.pausedUntil > schedule.now) return false
      return run({ input: { type: 'forget', rank } }).some((effect) => effect.type === 'reply')
    },
    start() {
      if (ref.state !== null || ref.isGone) return
      ref.state = createRefState(structuredClone(ref.persisted), ref.configured, schedule.now)
      ref.state.isAllNew = ![RESTORES_PROFILE, CARELESS_PROFILE].includes(world.weather.profile)
      const mine = ++life
      const slack = new Slack()
      const again = (): void => {
        if (life !== mine) return
        tick(slack.ms)
        setTimer(world, slack, ref.state === null ? TICK_MS : pauseOf(ref.state), again)
      }
      again()
    },
    kill() {
      if (ref.state !== null) closeConnections(cluster(), 'ref', { type: 'ref closed' })
      life++
      inbox = []
      Object.assign(ref, { state: null, pausedUntil: 0, doomed: false })
      note(world, 'ref', 'is killed')
    },
    restartLater() {
      schedule.after(random.between(50, world.weather.repair), () => ref.start())
    },
  }
  return ref
}
