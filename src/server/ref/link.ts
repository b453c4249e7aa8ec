/** A server's connection to ref. It passes on only the answers that the server may believe (core/ref/trust.ts). */
import { foundFor } from '../../core/ref/founding.ts'
import { createTrust, isOfOtherCluster, judgeAnswer, type Standing, type Trust } from '../../core/ref/trust.ts'
import { slackMs } from '../../platform/base/own-slack.ts'
import { undecidedAt } from '../../platform/net/own-cluster.ts'
import type { RoleContext } from '../../platform/process/role.ts'
import type { Data } from '../../protocol/envelope.ts'
import { NO_CLUSTER } from '../../protocol/replica.ts'
import type { RefStatus } from '../../protocol/status.ts'
import type { ServerContext } from '../context.ts'
import { connectLink, type PeerLink } from './asking.ts'
import type { RankedDirectory } from './rank.ts'

export type RefLinkOptions = Pick<RoleContext, 'config' | 'fatal' | 'door'> & {
  engineAdvice: string
  /** The cluster as the engine knows it, once that runs. */
  roster(): RefStatus | undefined
  onAnswer(data: Data): void
}

export type RefLink = PeerLink & {
  /** Call this when the server has its directory. */
  settle(ranked: RankedDirectory): void
  /** The name of an undecided process with this ref; null if its last answer has contradicted this server. */
  atOwnRef(): string | null
}

export function connectRef(context: ServerContext, options: RefLinkOptions): RefLink {
  const { instance, warn } = context
  const { config, fatal, door, engineAdvice, onAnswer } = options
  let settled: (RankedDirectory & { trust: Trust }) | null = null
  let isBelieved = true
  const undecided = undecidedAt(config.refUrl)

  const standing = ({ rank, disks }: RankedDirectory): Standing => {
    const roster = options.roster()
    const cluster = roster?.cluster || (disks.find((disk) => disk.rank === rank)?.cluster ?? NO_CLUSTER)
    const own = { cluster, total: null, hearsOthers: false, slackMs: slackMs() }
    if (roster === undefined) return own
    // Followers of a log know of each other only through ref.
    if (config.logAddress !== null) return { ...own, log: roster.log ?? null, total: config.replicas }
    return { ...own, total: roster.total, hearsOthers: roster.servers.some((server) => server.instance !== instance) }
  }
  const accepts = (service: unknown, data: Data): boolean => {
    if (settled === null) return true
    const own = standing(settled)
    if (service !== 'heartbeat') return !isOfOtherCluster(own.cluster, data)
    if (data.code === 'unavailable') warn(String(data.description))
    const verdict = judgeAnswer(settled.trust, own, data, performance.now())
    if (verdict.type === 'stop') fatal(verdict.why)
    if (verdict.type === 'ignore') warn(verdict.why)
    isBelieved = verdict.type === 'take'
    return isBelieved
  }
  const link = connectLink(context, { url: config.refUrl, identity: instance, peer: 'ref', accepts, onAnswer })
  return {
    ...link,
    atOwnRef: () => (isBelieved ? undecided : null),
    tell: (service, data) =>
      link.tell(service, {
        ...data,
        ...foundFor(data.cluster, settled?.disks ?? []),
        ...(door.isClosed && { closed: true }),
      }),
    settle(ranked) {
      const { rank, directory } = ranked
      settled = { ...ranked, trust: createTrust({ rank, directory, refUrl: config.refUrl, engineAdvice }) }
    },
  }
}
