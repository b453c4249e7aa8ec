/** Tells the world what an engine has decided: replies to clients, publications to subscribers. */
import type { Effect, Outcome } from '../../core/types.ts'
import { extend } from '../../protocol/envelope.ts'
import { refuse } from '../../protocol/errors.ts'
import { createChat } from '../chat.ts'
import type { ServerContext } from '../context.ts'
import { complainOfDamage } from '../peers/file-service.ts'
import type { Publisher } from '../peers/publisher.ts'
import { createLookups, type Lookups } from './lookups.ts'
import { answer, answerFound, hasRoom, type Token } from './replies.ts'

export type Outcomes = {
  /** @param position the last position that the answer to a query may contain */
  reply(effect: Extract<Effect, { type: 'reply' }>, position: number): void
  notify(effect: Extract<Effect, { type: 'notify' }>): void
}

export function createOutcomes(
  context: ServerContext,
  publisher: Publisher,
  look: Parameters<typeof createLookups>[0],
): Outcomes {
  const chat = createChat(context.logger)
  const lookups = createLookups(look)
  return {
    reply: ({ token, outcome }, position) => reply(context, position, lookups, token as Token, outcome),
    notify(effect) {
      chat.tell(effect.event)
      notify(publisher, effect)
    },
  }
}

const BUSY = refuse('unavailable', 'too many history queries are waiting; try again')

/** Answers a request. A query is looked up in the public files first. */
function reply({ complain }: ServerContext, position: number, lookups: Lookups, token: Token, outcome: Outcome): void {
  if (!('query' in outcome)) return answer(token, outcome)
  const { query, stale } = outcome
  if (!hasRoom(token)) return answerFound(token, null, stale)
  lookups.ask(query, position).then(
    (found) => (found === null ? answer(token, { refusal: BUSY }) : answerFound(token, found, stale || found.stale)),
    (error: Error) => {
      complainOfDamage(complain, error)
      answer(token, { refusal: refuse('unavailable', 'this server cannot read the history; try again') })
    },
  )
}

/** Publishes an event to its subscribers. If there are none, the publication is not made. */
function notify(publisher: Publisher, { event, origin }: Extract<Effect, { type: 'notify' }>): void {
  const { service, body, time, clock, seq, id } = event
  const { publication } = service
  if (publication === undefined) return
  const topic = publication.topic(body)
  if (!publisher.wanted(topic)) return
  publisher.gather(topic, extend(publication.map(body), { timestamp: time, clock, origin, seq, id }))
}
