/** What a parked job waits for. */
import type { WaitedFor } from '../../../services/queues/view.ts'
import { linkTo } from '../route.ts'
import { t, timeOf } from '../words.ts'

export function waitNamed({ kind, name, n }: WaitedFor): string {
  const kinds = { sleep: t('sleep', 'pausa'), signal: t('signal', 'sinal'), step: t('step', 'etapa') }
  return [kinds[kind], name === undefined ? n : `“${name}”`].filter(Boolean).join(' ')
}

function timesOf({ kind, since, until }: WaitedFor): string {
  const ends = kind === 'signal' ? t('times out at', 'expira em') : t('until', 'até')
  return [since && `${t('since', 'desde')} ${timeOf(since)}`, until && `${ends} ${timeOf(until)}`]
    .filter(Boolean)
    .join(', ')
}

export function Waits({ waits }: { waits: readonly WaitedFor[] }) {
  if (waits.length === 0) return null
  return (
    <div class="queue-waits">
      <h3>{t('Waits for', 'Espera por')}</h3>
      {waits.map((wait, index) => (
        <p key={index}>
          {wait.queue === undefined ? (
            waitNamed(wait)
          ) : (
            <a href={linkTo('queues', wait.queue, wait.n!)}>{waitNamed(wait)}</a>
          )}{' '}
          <span class="faint">{timesOf(wait)}</span>
        </p>
      ))}
    </div>
  )
}
