/**
 * The rows that show a queue's settings on its page. The browser cannot load the table of settings in
 * protocol/queue-settings.ts, so a type requires one row for each of its entries.
 */

import type { SettingName, Settings } from '../../../protocol/queue-settings.ts'
import type { Fact } from '../parts.tsx'
import { shownName } from '../queue-names.ts'
import { linkTo } from '../route.ts'
import { number, t } from '../words.ts'
import { periodOf } from './words.ts'

/** The page leaves out a row whose value is null. */
export function factsOfSettings(settings: Settings): Fact[] {
  const { attempts, limit, rate, concurrency } = settings
  const { timeout_ms: timeoutMs, per_key: perKey, dead_to: deadTo, dead_keep_ms: deadKeepMs } = settings
  // The page shows a pause with its button "Resume".
  const rows: Record<Exclude<SettingName, 'paused'>, Fact> = {
    lease_ms: [t('lease', 'reserva'), periodOf(settings.lease_ms)],
    attempts: [t('attempts', 'tentativas'), attempts === 0 ? t('no limit', 'sem limite') : number(attempts)],
    backoff_ms: [
      t('back-off', 'espera após falha'),
      settings.backoff_ms === 0 ? t('none', 'nenhuma') : periodOf(settings.backoff_ms),
    ],
    timeout_ms: [t('time limit', 'tempo máximo'), timeoutMs === undefined ? null : periodOf(timeoutMs)],
    rate: [
      t('rate', 'taxa'),
      rate === undefined ? null : `${number(rate.max)} ${t('in', 'em')} ${periodOf(rate.per_ms)}`,
    ],
    concurrency: [t('concurrency', 'concorrência'), concurrency === undefined ? null : number(concurrency)],
    per_key: [t('per key', 'por chave'), perKey === undefined ? null : number(perKey)],
    dead_to: [
      t('reports dead jobs to', 'informa tarefas mortas em'),
      deadTo === undefined ? null : <a href={linkTo('messages', 'channel', deadTo)}>#{shownName(deadTo)}</a>,
    ],
    dead_keep_ms: [
      t('keeps dead jobs for', 'guarda tarefas mortas por'),
      deadKeepMs === undefined ? null : periodOf(deadKeepMs),
    ],
    limit: [t('limit', 'limite'), limit > 0 ? number(limit) : null],
    serial: [t('order', 'ordem'), settings.serial ? t('serial', 'em série') : null],
  }
  return Object.values(rows)
}
