/** The words for notes, arrows and steps. They are the score's labels, and its text for screen readers. */
import { duration, number, processNamed, serversNamed, t } from '../words.ts'
import type { Journey, Milestone, Step } from './journey.ts'
import { type Arrow, isServer, isThroughProxy, type Note, ownTime } from './notes.ts'

/** The colour of a message. */
export type Voice = 'ask' | 'copy' | 'ack' | 'tell' | 'other'

export function voiceOf(link: string): Voice {
  if (link.includes('proxy')) return 'tell'
  if (/client|broker/.test(link)) return 'ask'
  if (/ (events|copied)$/.test(link)) return 'copy'
  return link.endsWith(' ack') ? 'ack' : 'other'
}

function messageNamed(link: string): string {
  const isRequest = /^client>|>(server|worker)$/.test(link)
  const names: Record<Voice, string> = {
    ask: isRequest ? t('request', 'pedido') : t('reply', 'resposta'),
    copy: t('copy of the event', 'cópia do evento'),
    ack: t('acknowledgement', 'confirmação'),
    tell: t('publication', 'publicação'),
    other: link.split(' ')[1] ?? link,
  }
  return names[voiceOf(link)]
}

const routeOf = (note: Note): string => (isThroughProxy(note) ? t(' through the proxy', ' pelo proxy') : '')

export function describeArrow({ from, to }: Arrow, byClocks: boolean): string {
  const ms = byClocks ? ownTime(to) - ownTime(from) : Math.max(0, to.at - from.at)
  const time = duration(Math.abs(ms))
  const took = ms < 0 ? t(`received ${time} before it was sent`, `chegou ${time} antes de sair`) : time
  const clocks = `Lamport ${number(from.clock)} → ${number(to.clock)}`
  const what = `${messageNamed(from.link)}${routeOf(to)}`
  return `${processNamed(from.process)} → ${processNamed(to.process)}: ${what}, ${took}, ${clocks}`
}

export function describeNote(note: Note): string {
  const who = processNamed(note.process)
  const clock = `Lamport ${number(note.clock)}`
  if (note.kind === 'sent') return `${who} ${t('sends', 'envia')}: ${messageNamed(note.link)}, ${clock}`
  if (note.kind === 'received')
    return `${who} ${t('receives', 'recebe')}: ${messageNamed(note.link)}${routeOf(note)}, ${clock}`
  return `${who}: ${t('on disk', 'no disco')}, ${clock}`
}

/** A client outside the cluster has no trace. Its story then begins and ends at the broker or the proxy. */
export const isAtClient = (note: Note): boolean =>
  'link' in note && (note.kind === 'sent' ? /^client>/ : />client$/).test(note.link)

/** The few words beside a note. */
export function labelOf({ milestone, note }: Step): string | undefined {
  const relays = note.kind === 'sent' ? t('passes it on', 'repassa') : t('receives it', 'recebe')
  const labels: Partial<Record<Milestone, string>> = {
    asked: isAtClient(note) ? t('asks', 'pede') : relays,
    taken: t('takes it', 'aceita'),
    stored: t('on disk', 'no disco'),
    safe: t('on disk', 'no disco'),
    answered: isAtClient(note) ? t('answered', 'respondido') : relays,
    heard: isAtClient(note) ? t('hears it', 'ouve') : relays,
  }
  return labels[milestone]
}

/** @param servers how many servers the cluster has */
export function describeStep(
  { milestone, note }: Step,
  { written }: Journey,
  position: number,
  servers: number,
): string {
  const who = processNamed(note.process)
  const does = note.kind === 'sent' ? t('sends', 'envia') : t('receives', 'recebe')
  switch (milestone) {
    case 'asked':
      return `${who} ${does} ${t('the request', 'o pedido')}`
    case 'taken':
      return t(`${who} takes it`, `${who} aceita`)
    case 'copied':
      return t(`${who} sends it to the other servers`, `${who} envia aos outros servidores`)
    case 'stored':
      return t(`${who} has it on disk`, `${who} gravou no disco`)
    case 'safe':
      return t(
        `${who} has it on disk: that is a majority, so it can no longer be lost`,
        `${who} gravou no disco: é a maioria, então já não se perde`,
      )
    case 'answered':
      return isAtClient(note)
        ? t(`${who} has the answer`, `${who} recebe a resposta`)
        : `${who} ${does} ${t('the answer for the client', 'a resposta para o cliente')}`
    case 'heard':
      return isAtClient(note)
        ? t('the subscribers hear it', 'os assinantes ouvem')
        : `${who} ${does} ${t('the publication for the subscribers', 'a publicação para os assinantes')}`
    case 'ordered': {
      const n = number(position)
      if (written.length >= servers)
        return t(`it is position ${n} in every server’s files`, `é a posição ${n} nos arquivos de todos`)
      const where = serversNamed(...written.filter(isServer).map((name) => Number(name.split('-')[1])))
      return t(`it is position ${n} in the files of ${where}`, `é a posição ${n} nos arquivos: ${where}`)
    }
  }
}
