/** Tells the world what an engine has decided: replies to clients, publications to subscribers. */

import type { Effect, Notice, Outcome } from '../core/types.ts'
import { createTokens } from '../platform/keys/tokens.ts'
import { type Data, extend } from '../protocol/envelope.ts'
import { refuse } from '../protocol/errors.ts'
import { scopeOfId, sentId } from '../protocol/id-scope.ts'
import { MESSAGES_LOG } from '../protocol/names.ts'
import type { Origin } from '../protocol/replica.ts'
import type { Query } from '../protocol/service.ts'
import { findOnline, isOnlineQuery } from '../services/accounts/online.ts'
import type { AccountState } from '../services/accounts/state.ts'
import { asMessages, isCourseQuery } from '../services/channels/course-query.ts'
import type { State } from '../services/index.ts'
import { PUBLICATIONS } from '../services/publication.ts'
import { forReader } from '../services/queues/reads/only-open.ts'
import type { QueueState } from '../services/queues/types.ts'
import { asReadBy, withoutPrivateText } from './accounts/privacy.ts'
import { createReaderCheck } from './accounts/reader.ts'
import { createChat } from './clients/chat-log.ts'
import { checkFloor } from './clients/expired.ts'
import { createLookups } from './clients/lookups.ts'
import type { Publisher } from './clients/publisher.ts'
import { answer, answerFound, hasRoom, type ReplyTo } from './clients/replies.ts'
import { joinResends } from './clients/resends.ts'
import type { ServerContext } from './context.ts'
import type { ServerParts } from './engine.ts'
import { Refused } from './own-request.ts'
import { warnOfDamage } from './peers/file-service.ts'
import { createQueueReplies, type QueueReplies, type QueueRepliesOptions } from './queues/replies.ts'
import { createVisibleFiles, type VisibleFiles } from './visible-files.ts'

const BUSY = refuse('unavailable', 'too many history queries are waiting; try again', 'overloaded')

type Question = { query: Query }

export type Outcomes = {
  /** @param position the last position that the answer to a query may contain */
  reply(effect: Extract<Effect, { type: 'reply' }>, position: number): void
  notify(effect: Extract<Effect, { type: 'notify' }>): void
}

export type EngineOutcomes = Outcomes & {
  visibleFiles: VisibleFiles
  /** Call this when all effects of a step are carried out. */
  stepDone(): void
  stop(): void
}

/**
 * Connects an engine's core and its files with the clients.
 * @param core the replica or the follower
 */
export function connectOutcomes(
  context: ServerContext,
  { app, rank, publisher, intake }: ServerParts,
  core: { state: unknown; position: number },
  {
    files,
    ...engine
  }: { files: Parameters<typeof createVisibleFiles>[0] } & Pick<
    QueueRepliesOptions,
    'canWrite' | 'ranks' | 'onRequests' | 'sharesCommits'
  >,
): EngineOutcomes {
  const state = core.state as State
  const visibleFiles = createVisibleFiles(files, state, app)
  const lacksBlocks = (): boolean =>
    [...(files.archive.remnants?.values() ?? [])].some(({ ranges }) => ranges.length > 0)
  const options = {
    ...engine,
    app,
    state,
    rank,
    intake,
    files: visibleFiles,
    lacksBlocks,
    position: () => core.position,
  }
  const queueReplies = createQueueReplies(context, options)
  return {
    ...createOutcomes(context, publisher, state, visibleFiles, queueReplies),
    visibleFiles,
    stepDone() {
      publisher.flush()
      queueReplies?.stepDone()
    },
    stop: () => queueReplies?.stop(),
  }
}

export function createOutcomes(
  context: ServerContext,
  publisher: Publisher,
  state: AccountState & QueueState,
  kept: Pick<VisibleFiles, 'query' | 'isWithheld'> & Partial<VisibleFiles>,
  queueReplies: QueueReplies | null = null,
): Outcomes {
  const logChat = createChat(context.logger)
  const proven = new WeakMap<Query, string>()
  const checkReader = createReaderCheck(createTokens(context.clusterKey), state, proven, context)
  const lookups = createLookups<Question>(async ({ query }, upTo) => {
    if (isOnlineQuery(query)) return findOnline((page) => look(page, upTo), context.time.now())
    const page = await look(query, upTo)
    checkFloor(query, page.floor)
    return isCourseQuery(query) ? asMessages(page) : page
  })
  const join = joinResends()
  const look = async (query: Query, upTo: number): ReturnType<VisibleFiles['query']> => {
    const page = await kept.query(query, upTo)
    if (query.log !== MESSAGES_LOG) return page
    return { ...page, items: page.items.map((item) => asReadBy(proven.get(query), item, state, kept)) }
  }

  /** Answers a request. A query is looked up in the public files first. */
  const reply = (replyTo: ReplyTo, outcome: Outcome, position: number): void => {
    if (!('query' in outcome)) return answer(replyTo, outcome)
    const { query, stale } = outcome
    if (!hasRoom(replyTo)) return answerFound(replyTo, null, stale)
    const question = { query: forReader(state, query, replyTo.batch.caller?.rights) }
    join(replyTo, async () => ({ found: await lookups.ask(question, position), stale })).then(
      ({ found, stale }) =>
        found === null ? answer(replyTo, { refusal: BUSY }) : answerFound(replyTo, found, stale || found.stale),
      (error: Error) => {
        if (error instanceof Refused) return answer(replyTo, { refusal: error.refusal })
        warnOfDamage(context.warn, error)
        answer(replyTo, { refusal: refuse('unavailable', 'this server cannot read the history; try again') })
      },
    )
  }

  /** Publishes an event to its subscribers. If there are none, the publication is not made. */
  const notify = (event: Notice, origin: Origin, batch: object | undefined, n?: number): void => {
    const { service, body, time, clock, seq, id } = event
    const { publication } = service
    if (publication === undefined) return
    const topic = publication.topic(body)
    if (!publisher.wanted(topic)) return
    const scope = scopeOfId(id)
    const head: Data = { timestamp: time, clock, origin, seq, id: sentId(id) }
    // A subscriber needs the position to read the pieces.
    if (service.log === PUBLICATIONS && body.large !== undefined) head.n = n
    const map = extend(publication.map(body), scope === undefined ? head : extend({ id_scope: scope }, head))
    const shown = service.log === MESSAGES_LOG ? withoutPrivateText(map, state) : map
    publisher.gather(topic, service.name, shown, batch)
  }

  return {
    reply({ replyTo, outcome }, position) {
      if (queueReplies?.reply(replyTo as ReplyTo, outcome)) return
      reply(replyTo as ReplyTo, checkReader(replyTo as ReplyTo, outcome), position)
    },
    notify({ event, origin, replyTo, n }) {
      logChat(event)
      notify(event, origin, (replyTo as ReplyTo | undefined)?.batch, n)
    },
  }
}
