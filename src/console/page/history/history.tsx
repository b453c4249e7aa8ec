/** The page History: the cluster as it stood at any position. The address `#history/50` opens position 50. */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Listing, Past, PastName } from '../../../protocol/console/past.ts'
import { request } from '../api.ts'
import { status } from '../live.ts'
import { shownName } from '../queue-names.ts'
import { linkTo, route } from '../route.ts'
import { capitalised, locale, number, processNamed, t } from '../words.ts'
import { Lines } from './lines.tsx'
import { Slider } from './slider.tsx'

/** Browsers limit how often a page may change its address. */
const ADDRESS_MS = 300
const RETRY_MS = 2000

/** Null stands for the newest position. */
const positionIn = ([, text = '']: string[]): number | null => (/^\d{1,15}$/.test(text) ? Number(text) : null)

export function History() {
  const [wanted, setWanted] = useState(positionIn(route.peek()))
  useEffect(() => route.subscribe((parts) => setWanted(positionIn(parts))), [])
  useEffect(() => {
    const timer = setTimeout(() => {
      if (wanted !== null && location.hash.startsWith(linkTo('history')))
        history.replaceState(null, '', linkTo('history', wanted))
    }, ADDRESS_MS)
    return () => clearTimeout(timer)
  }, [wanted])
  const { past, failure } = usePast(wanted)
  const last = Math.max(past?.last ?? 0, ...(status.value?.servers ?? []).map(({ position }) => position ?? 0))
  const position = wanted ?? past?.position ?? last
  const isReading = failure === null && past?.position !== position
  return (
    <div class="history">
      <h1>{t('Go back to any position', 'Volte a qualquer posição')}</h1>
      <p class="lead">
        {t(
          'Every server applies the same events in the same order. Stop at any position, and you see what each of them knew at that point, except what has since expired under a retention policy or was erased.',
          'Todo servidor aplica os mesmos eventos na mesma ordem. Pare em qualquer posição e veja o que cada um sabia naquele ponto, exceto o que desde então expirou por uma política de retenção ou foi apagado.',
        )}
      </p>
      <Slider position={position} last={last} onMove={setWanted} />
      <p class={`past-moment ${failure === null ? 'faint' : 'bad'}`} role="status">
        {failure !== null
          ? capitalised(failure)
          : isReading || past === null
            ? t('Reading the files…', 'Lendo os arquivos…')
            : momentOf(past)}
      </p>
      {past !== null && failure === null && (
        <div class="past" aria-busy={isReading}>
          <State past={past} />
          <Lines lines={past.lines} position={past.position} />
        </div>
      )}
    </div>
  )
}

/** Reads one position at a time, and skips those that the slider has passed meanwhile. */
function usePast(wanted: number | null): { past: Past | null; failure: string | null } {
  const [past, setPast] = useState<Past | null>(null)
  const [failure, setFailure] = useState<string | null>(null)
  const turn = useRef(Promise.resolve())
  useEffect(() => {
    let isWanted = true
    const read = async (): Promise<void> => {
      if (!isWanted) return
      try {
        setPast(await request<Past>(wanted === null ? '/past' : `/past?position=${wanted}`))
        setFailure(null)
      } catch (error) {
        setFailure((error as Error).message)
        setTimeout(enqueue, RETRY_MS)
      }
    }
    const enqueue = (): void => {
      turn.current = turn.current.then(read)
    }
    enqueue()
    return () => {
      isWanted = false
    }
  }, [wanted])
  return { past, failure }
}

function momentOf({ lines, server, position }: Past): string {
  if (position === 0) return t('Before the first event.', 'Antes do primeiro evento.')
  const line = lines.at(-1)
  if (line?.n !== position)
    return t(
      `After event ${number(position)}, which has expired or was erased. From the files of ${processNamed(server)}.`,
      `Após o evento ${number(position)}, que expirou ou foi apagado. Dos arquivos do ${processNamed(server)}.`,
    )
  const when = new Date(line.time).toLocaleString(t('en-GB', locale()), { dateStyle: 'long', timeStyle: 'medium' })
  return t(
    `After event ${number(line.n)}: ${when}, Lamport time ${number(line.clock)}. From the files of ${processNamed(server)}.`,
    `Após o evento ${number(line.n)}: ${when}, tempo de Lamport ${number(line.clock)}. Dos arquivos do ${processNamed(server)}.`,
  )
}

function State({ past: { users, channels, playlists, position } }: { past: Past }) {
  const names = ({ newest }: Listing<PastName>, sign: string) => (
    <ul class="past-names row">
      {newest.map(({ name, n }) => (
        <li key={name}>
          <a
            href={linkTo('history', n)}
            aria-current={n === position}
            title={`${t('since position', 'desde a posição')} ${number(n)}`}
          >
            {sign}
            {shownName(name)}
          </a>
        </li>
      ))}
    </ul>
  )
  return (
    <div>
      <Part title={t('Users', 'Usuários')} listing={users}>
        {names(users, '')}
      </Part>
      <Part title={t('Channels', 'Canais')} listing={channels}>
        {names(channels, '#')}
      </Part>
      <Part title="Playlists" listing={playlists}>
        <ul class="past-playlists">
          {playlists.newest.map(({ user, name, tracks }) => (
            <li key={`${user} ${name}`}>
              <b>{name}</b> {t('by', 'de')} {user}
              <p>{tracks.join(' · ') || t('empty', 'vazia')}</p>
            </li>
          ))}
        </ul>
      </Part>
    </div>
  )
}

function Part({
  title,
  listing: { count, newest },
  children,
}: {
  title: string
  listing: Listing<unknown>
  children: ComponentChildren
}) {
  const older = count - newest.length
  return (
    <section aria-label={title}>
      <h2>
        {title} <span class="copy">{number(count)}</span>
      </h2>
      {count === 0 ? <p class="faint">{t('None yet.', 'Ainda não há.')}</p> : children}
      {older > 0 && <p class="faint">{t(`and ${number(older)} from before`, `e mais ${number(older)} de antes`)}</p>}
    </section>
  )
}
