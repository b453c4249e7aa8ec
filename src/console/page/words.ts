/** Texts and numbers in the chosen language. Call these while rendering, so that a change of language takes effect. */
import type { LiveState } from '../../protocol/console/live.ts'
import { type Duration, inRoughUnit, withSign } from '../../protocol/display/durations.ts'
import { language } from './settings.ts'

/** Each text is written in both languages where it is used, so the compiler finds a missing translation. */
export const t = <Text>(english: Text, portuguese: Text): Text => (language.value === 'pt' ? portuguese : english)

export const locale = (): string => t('en', 'pt-BR')

export const number = (value: number, digits = 0): string =>
  value.toLocaleString(locale(), {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
    signDisplay: 'negative',
  })

/** A duration with its unit, and only as precise as people need it. */
export function duration(ms: number): string {
  const size = Math.abs(ms)
  if (size >= 120_000) return `${number(ms / 60_000)} min`
  if (size >= 2000) return `${number(ms / 1000, 1)} s`
  return `${number(ms, size > 0 && size < 10 ? 1 : 0)} ms`
}

/** How far a clock is ahead, or behind. */
export const signedDuration = (ms: number): string => withSign(ms, duration)

export const withUnit = ({ amount, unit }: Duration<string>): string => `${number(amount)} ${unit}`

/** A time from seconds to months. */
export const ageOf = (ms: number): string => withUnit(inRoughUnit(ms, ['d', 'h', 'min', 's']))

export function timeOf(timestamp: number): string {
  const time = new Date(timestamp)
  const dateStyle = time.toDateString() === new Date().toDateString() ? undefined : 'medium'
  return time.toLocaleString(locale(), { hourCycle: 'h23', timeStyle: 'medium', dateStyle })
}

/** "1, 2 and 3". One item does without Intl, whose first use is slow. */
export const list = (items: readonly (string | number)[]): string =>
  items.length === 1 ? String(items[0]) : new Intl.ListFormat(t('en-GB', 'pt-BR')).format(items.map(String))

/** "server 2", or "servers 1 and 3" */
export const serversNamed = (...ranks: number[]): string =>
  `${ranks.length === 1 ? t('server', 'servidor') : t('servers', 'servidores')} ${list(ranks)}`

/** The name of a process for people: `server-2` is "server 2". */
export const processNamed = (process: string): string => process.replace(/^server-/, t('server ', 'servidor '))

export const capitalised = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1)

/** A server's state for people. A state that only a newer server knows is shown as it is. */
export function stateNamed(state: LiveState): string {
  const names: Record<LiveState, string> = {
    installed: t('running', 'ativo'),
    following: t('running', 'ativo'),
    frozen: t('waiting', 'esperando'),
    learner: t('joining', 'entrando'),
    'catching-up': t('catching up', 'atualizando'),
    'cut-off': t('cut off', 'isolado'),
    alone: t('alone, waits for a majority', 'sozinho, espera a maioria'),
    minority: t('waiting for a majority', 'esperando a maioria'),
    loading: t('loading', 'carregando'),
    repairing: t('repairing', 'em reparo'),
    full: t('out of space', 'sem espaço'),
    unreachable: t('silent', 'sem resposta'),
    down: t('down', 'fora do ar'),
  }
  return names[state] ?? state
}

/** What all lines of a public file are. */
export function eventNamed(log: string): string {
  const names = new Map([
    ['publications', t('a publication', 'uma publicação')],
    ['messages', t('a direct message', 'uma mensagem direta')],
    ['logins', t('a login', 'um login')],
    ['passwords', t('a change of a password', 'uma alteração de senha')],
    ['_sessions', t('a logout', 'o fim de uma sessão')],
    ['channels', t('a new channel', 'um novo canal')],
    ['plays', t('a track was played', 'uma faixa foi tocada')],
    ['playlists', t('a change to a playlist', 'uma alteração numa playlist')],
    ['profiles', t('a change to a profile', 'uma alteração num perfil')],
    ['queues', t('a change to a queue or its jobs', 'uma alteração numa fila ou nas suas tarefas')],
    ['_pieces', t('a part of the upload of a large value', 'uma parte do upload de um valor grande')],
    [
      'routes',
      t('a change to the AMQP listener’s term or routes', 'uma alteração no mandato ou nas rotas do listener AMQP'),
    ],
    ['services', t('a worker announces a service', 'um worker anuncia um serviço')],
    [
      'cuts',
      t(
        'upkeep of the storage, such as a retention policy, an erasure or a compaction',
        'manutenção do armazenamento, como uma política de retenção, uma exclusão ou uma compactação',
      ),
    ],
    ['_rules', t('the servers agree on a feature level', 'os servidores combinam um nível de recursos')],
    ['skipped', t('a request that had no effect', 'um pedido que não teve efeito')],
  ])
  return names.get(log) ?? t('an event of a plug-in', 'um evento de um plug-in')
}
