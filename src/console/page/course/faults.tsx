/** The buttons that break servers, and the bar that counts down until they heal. */
import { useId, useRef, useState } from 'preact/hooks'
import type { FaultKind } from '../../../protocol/faults.ts'
import { capitalised, serversNamed, signedDuration, t } from '../words.ts'
import { lab, order, refusal, useLabUpdates } from './state.ts'

const DURATIONS_S = [5, 20, 60]
const USUAL_S = 20
/** More faults in the bar would cover a phone's screen. */
const MAX_SHOWN = 6

/** `action` is on the button, and `state` describes a server that has the fault. `sign` is an SVG path. */
type FaultText = { action: string; state: string; effect: string; sign: string }

export const faultTexts = (): Record<FaultKind, FaultText> => ({
  pause: {
    action: t('Pause', 'Pausar'),
    state: t('paused', 'em pausa'),
    effect: t('It freezes, and later goes on where it was.', 'Ele congela e depois continua de onde parou.'),
    sign: 'M8 5v14M16 5v14',
  },
  kill: {
    action: t('Kill', 'Matar'),
    state: t('killed', 'processo morto'),
    effect: t('It dies without warning. Only its disk is left.', 'Ele morre sem aviso. Só resta o disco.'),
    sign: 'M5 5l14 14M19 5L5 19',
  },
  cut: {
    action: t('Cut off', 'Isolar'),
    state: t('cut off', 'rede cortada'),
    effect: t('Clients reach it, but the other servers do not.', 'Os clientes o alcançam; os outros servidores, não.'),
    sign: 'M1 12h4M19 12h4M12 5L7 19M17 5l-5 14',
  },
  delay: {
    action: t('Delay', 'Atrasar'),
    state: t('slow network', 'rede lenta'),
    effect: t('Messages to and from other servers take 200 ms.', 'As mensagens com outros servidores levam 200 ms.'),
    sign: 'M1 12q2-9 4 0t4 0t4 0h9M18 8l4 4l-4 4',
  },
  clock: {
    action: t('Wrong clock', 'Relógio errado'),
    state: t('wrong clock', 'relógio errado'),
    effect: t('It gets five seconds ahead. Watch it on Clocks.', 'Ele se adianta cinco segundos. Veja em Relógios.'),
    sign: 'M12 3a9 9 0 1 0 .01 0M12 7v5l4 2',
  },
  disk: {
    action: t('Full disk', 'Disco cheio'),
    state: t('full disk', 'disco cheio'),
    effect: t('It finds no free space, and turns writers away.', 'Ele fica sem espaço e recusa escritas.'),
    sign: 'M4 6c0-4 16-4 16 0s-16 4-16 0v12c0 4 16 4 16 0V6M4 12c0 4 16 4 16 0',
  },
  links: {
    action: t('Cut links', 'Cortar ligações'),
    state: t('no direct links', 'sem ligações diretas'),
    effect: t('It reaches other servers only through the proxy.', 'Ele só alcança os outros servidores pelo proxy.'),
    sign: 'M1 19h6M17 19h6M10 16l4 6M14 16l-4 6M3 15L12 4l9 11',
  },
})

const faultKinds = (): FaultKind[] => Object.keys(faultTexts()) as FaultKind[]

/** The faults that the lesson Detective chooses from. */
export const hiddenKinds = (): FaultKind[] => faultKinds().filter((kind) => kind !== 'links')

export const describeFault = (kind: FaultKind, servers: number[], ms: number): string =>
  `${capitalised(serversNamed(...servers))}: ${faultTexts()[kind].state}${ms === 0 ? '' : ` (${signedDuration(ms)})`}`

type ButtonsProps = { servers: number[]; seconds: number; onUse?(): void }

function FaultButtons({ servers, seconds, onUse }: ButtonsProps) {
  const press = (kind: FaultKind): void => {
    void order('faults', { kind, servers, seconds })
    onUse?.()
  }
  return (
    <div class="fault-buttons">
      {faultKinds().map((kind) => {
        const { action, effect, sign } = faultTexts()[kind]
        return (
          <button key={kind} type="button" disabled={servers.length === 0} onClick={() => press(kind)}>
            <svg viewBox="0 0 24 24" aria-hidden="true">
              <path d={sign} />
            </svg>
            <b>{action}</b> <span>{effect}</span>
          </button>
        )
      })}
    </div>
  )
}

/** Breaks one server or several. */
export function FaultPanel({ servers }: { servers: number[] }) {
  const [chosen, setChosen] = useState(servers.slice(-1))
  const [seconds, setSeconds] = useState(USUAL_S)
  const toggle = (server: number): void => setChosen(servers.filter((one) => chosen.includes(one) !== (one === server)))
  return (
    <>
      <div class="fault-settings row">
        <fieldset class="choices row">
          <legend>{t('Which servers?', 'Quais servidores?')}</legend>
          {servers.map((server) => (
            <label key={server} class="card">
              <input type="checkbox" checked={chosen.includes(server)} onChange={() => toggle(server)} />
              {serversNamed(server)}
            </label>
          ))}
        </fieldset>
        <fieldset class="choices row">
          <legend>{t('For how long?', 'Por quanto tempo?')}</legend>
          {DURATIONS_S.map((one) => (
            <label key={one} class="card">
              <input type="radio" name="seconds" checked={one === seconds} onChange={() => setSeconds(one)} />
              {one} s
            </label>
          ))}
        </fieldset>
      </div>
      <FaultButtons servers={chosen} seconds={seconds} />
    </>
  )
}

/** The button in a server's row. A server that the Lab cannot break has none. */
export function BreakButton({ server }: { server: number }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useId()
  if (!lab.value?.servers.includes(server)) return null
  const title = `${t('Break', 'Quebrar')} ${serversNamed(server)}`
  const close = (): void => dialog.current?.close()
  return (
    <>
      <button
        type="button"
        class="break"
        aria-label={title}
        aria-haspopup="dialog"
        onClick={() => dialog.current?.showModal()}
      >
        {t('Break', 'Quebrar')}
      </button>
      <dialog ref={dialog} aria-labelledby={heading}>
        <h2 id={heading}>{title}</h2>
        <p class="lead">
          {t(`It heals by itself after ${USUAL_S} seconds.`, `Ele se recupera sozinho em ${USUAL_S} segundos.`)}
        </p>
        <FaultButtons servers={[server]} seconds={USUAL_S} onUse={close} />
        <button type="button" onClick={close}>
          {t('Cancel', 'Cancelar')}
        </button>
      </dialog>
    </>
  )
}

/** Every page has this bar. Screen readers are told of each fault, but not of each second. */
export function Countdown() {
  useLabUpdates()
  const faults = (lab.value?.faults ?? []).map(({ what, ...times }) => ({
    ...times,
    text: what === null ? t('A hidden fault', 'Uma falha oculta') : describeFault(what.kind, [what.server], what.ms),
  }))
  const more = faults.length - MAX_SHOWN
  const dismiss = (): void => {
    refusal.value = null
  }
  return (
    <aside class="lab-bar" aria-label={t('Faults', 'Falhas')}>
      <p class="unseen" aria-live="polite">
        {faults.map(({ text }) => text).join('. ') || t('No faults', 'Nenhuma falha')}
      </p>
      {refusal.value !== null && (
        <div>
          <p class="bad" role="alert">
            {t('The Lab cannot do that', 'O Laboratório não pode fazer isso')}: {refusal.value}
          </p>
          <button type="button" onClick={dismiss}>
            {t('Close', 'Fechar')}
          </button>
        </div>
      )}
      {faults.length > 0 && (
        <div class="countdown">
          <ul class="row">
            {faults.slice(-MAX_SHOWN).map(({ text, seconds, leftMs }) => (
              <li key={text} style={{ '--left': `${leftMs / seconds / 10}%` }}>
                <b>{text}</b>{' '}
                <span class="number faint">
                  <span class="heals-in">{t('heals in', 'volta em')}</span> {Math.ceil(leftMs / 1000)} s
                </span>
              </li>
            ))}
            {more > 0 && <li class="faint">{t(`and ${more} more`, `e mais ${more}`)}</li>}
          </ul>
          <button type="button" class="primary" onClick={() => order('heal')}>
            {t('Heal everything', 'Consertar tudo')}
          </button>
        </div>
      )}
    </aside>
  )
}
