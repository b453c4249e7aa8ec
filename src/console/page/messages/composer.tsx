/** The box in which somebody publishes a message or sends a direct message. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Large } from '../../../protocol/large.ts'
import { ApiError, call, isUncertain, mayHaveArrived, newId } from '../api.ts'
import { shownName } from '../queue-names.ts'
import { lastChannel, user } from '../settings.ts'
import { duration, t } from '../words.ts'

/** Where messages are: in a channel, or between this page's user and another one. These are parameters of `history`. */
export type MessageTarget = { channel: string } | { user: string; with: string }

export type Message = {
  n: number
  id: string
  timestamp: number
  message: string
  user?: string
  src?: string
  /** These two are JSON. */
  payload?: string
  meta?: string
  large?: Large
}
export type MessagePage = { items: Message[]; next: number | null; stale?: boolean; floor?: number }

/** The position of a message that was just sent; null if it cannot be read now. */
async function findPosition(place: MessageTarget, id: string): Promise<number | null> {
  const page = await call<MessagePage>('history', { ...place, limit: 100 }).catch(() => null)
  return page?.items.find((item) => item.id === id)?.n ?? null
}

const prepared = new Set<string>()

/** Makes sure, once, that a user or a channel exists. */
export async function prepare(service: 'login' | 'channel', name: string): Promise<void> {
  if (prepared.has(`${service} ${name}`)) return
  await call(service, service === 'login' ? { user: name } : { channel: name }).catch((error: ApiError) => {
    if (error.code !== 'already_exists') throw error
  })
  prepared.add(`${service} ${name}`)
}

type ComposerProps = { place: MessageTarget; onSent?(): void; onPlaced?(position: number): void }

/** `onPlaced` follows `onSent`, if the message's position can be read. */
export function Composer({ place, onSent, onPlaced }: ComposerProps) {
  const [message, setMessage] = useState('')
  const [outcome, setOutcome] = useState<'sending' | { ms: number } | ApiError | null>(null)
  /** A message that is sent again keeps its id, so it cannot appear twice. */
  const attempt = useRef<{ request: string; id: string } | null>(null)
  const nameField = useRef<HTMLInputElement>(null)
  // Logging out changes the user too. The field is set only then, so that rendering does not overwrite what is being typed.
  useLayoutEffect(() => {
    nameField.current!.value = user.value
  }, [user.value])

  const send = async (event: Event): Promise<void> => {
    event.preventDefault()
    if (outcome === 'sending') return
    if (message.trim() === '') return setMessage('')
    const isDirect = 'with' in place
    const params = isDirect ? { src: user.value, dst: place.with, message } : { ...place, user: user.value, message }
    const request = JSON.stringify(params)
    const id = attempt.current?.request === request ? attempt.current.id : newId()
    attempt.current = { request, id }
    setOutcome('sending')
    try {
      await prepare('login', user.value)
      if (!isDirect) await prepare('channel', place.channel)
      const began = performance.now()
      await call(isDirect ? 'message' : 'publish', params, id)
      attempt.current = null
      if (!isDirect) lastChannel.value = place.channel
      setOutcome({ ms: performance.now() - began })
      setMessage((typed) => (typed === message ? '' : typed))
      onSent?.()
      const position = onPlaced && (await findPosition(place, id))
      if (position) onPlaced(position)
    } catch (error) {
      if (!(error instanceof ApiError)) throw error
      if (!mayHaveArrived(error)) attempt.current = null
      // The cluster may have been started again with empty disks.
      prepared.clear()
      setOutcome(error)
    }
  }
  const rename = (name: string): void => {
    user.value = name.trim()
  }
  const prompt =
    'with' in place
      ? t(`Write to ${place.with}`, `Escreva para ${place.with}`)
      : t(`Say something in #${shownName(place.channel)}`, `Diga algo em #${shownName(place.channel)}`)
  return (
    <form class="composer row" onSubmit={send}>
      <input
        required
        aria-label={prompt}
        placeholder={`${prompt}…`}
        value={message}
        onInput={(event) => setMessage(event.currentTarget.value)}
      />
      <label>
        {t('as', 'como')}{' '}
        <input
          required
          size={9}
          maxLength={64}
          ref={nameField}
          onChange={(event) => rename(event.currentTarget.value)}
        />
      </label>
      <button type="submit" class="primary">
        {t('Send', 'Enviar')}
      </button>
      <output class={outcome instanceof ApiError ? 'bad' : 'faint'}>{outcome && describe(outcome)}</output>
    </form>
  )
}

function describe(outcome: 'sending' | { ms: number } | ApiError): string {
  if (outcome === 'sending') return t('Waiting for the servers…', 'Esperando os servidores…')
  if ('ms' in outcome)
    return t(
      `OK reached this browser after ${duration(outcome.ms)}`,
      `O OK chegou a este navegador após ${duration(outcome.ms)}`,
    )
  if (!isUncertain(outcome)) return `${t('Refused', 'Recusada')}: ${outcome.message}`
  return t(
    'There was no confirmation, but the message may still appear. You can send it again: it will appear only once.',
    'Não houve confirmação, mas a mensagem ainda pode aparecer. Pode enviar de novo: ela aparecerá só uma vez.',
  )
}
