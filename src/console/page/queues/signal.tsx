/** The form that sends a signal to a workflow. It sends the value as it was typed, so no digit is lost. */
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { WaitedFor } from '../../../services/queues/view.ts'
import { ApiError } from '../api.ts'
import { t } from '../words.ts'
import { SendingForm, useSending } from './sending-form.tsx'
import { problemOf, useWriting } from './writing.ts'

/** @throws {ApiError} if the value is not JSON */
function paramsOf(queue: string, n: number, form: FormData, suggested: string): string {
  const typed = String(form.get('name'))
  const name = typed === suggested ? typed : typed.trim()
  const value = String(form.get('value')).trim() || 'null'
  try {
    JSON.parse(value)
  } catch (error) {
    throw new ApiError('bad_request', t(`the value is not JSON: ${(error as Error).message}`, 'o valor não é JSON'))
  }
  return `{"value":${value},${JSON.stringify({ queue, n, name }).slice(1)}`
}

const explain = (error: ApiError): string =>
  error.code === 'expired'
    ? t(
        'The wait for this signal has timed out, so it was not stored.',
        'A espera por este sinal expirou, por isso ele não foi guardado.',
      )
    : problemOf(error)

export function SendSignal({ queue, n, waits }: { queue: string; n: number; waits: readonly WaitedFor[] }) {
  const write = useWriting()
  /** The name that the open form suggests. The waits may change while somebody types. */
  const [suggested, setSuggested] = useState<string | null>(null)
  const [outcome, setOutcome] = useState('')
  const send = async (form: FormData): Promise<void> => {
    const { taken } = await write<{ taken: boolean }>('queue:signal', paramsOf(queue, n, form, suggested ?? ''))
    setOutcome(
      taken
        ? t('The workflow has the signal.', 'O workflow recebeu o sinal.')
        : t(
            'The signal is kept for the next wait of that name.',
            'O sinal fica guardado para a próxima espera com esse nome.',
          ),
    )
  }
  const open = (): void => {
    setOutcome('')
    setSuggested(waits.find(({ kind }) => kind === 'signal')?.name ?? '')
  }
  return (
    <>
      <button type="button" aria-haspopup="dialog" onClick={open}>
        {t('Send a signal', 'Enviar um sinal')}
      </button>
      <span role="status" class="good queue-signalled">
        {outcome}
      </span>
      {suggested !== null && <SignalForm name={suggested} send={send} onClose={() => setSuggested(null)} />}
    </>
  )
}

function SignalForm({ name, send, onClose }: { name: string; send(form: FormData): Promise<void>; onClose(): void }) {
  const dialog = useRef<HTMLDialogElement>(null)
  const heading = useId()
  useLayoutEffect(() => dialog.current!.showModal(), [])
  const sending = useSending(async (form) => {
    await send(form)
    dialog.current?.close()
  })
  const isSending = sending.outcome === 'sending'
  return (
    // A form that is closed while it sends could not show the refusal.
    <dialog
      ref={dialog}
      aria-labelledby={heading}
      onClose={onClose}
      onCancel={(event) => isSending && event.preventDefault()}
    >
      <h2 id={heading}>{t('Send a signal', 'Enviar um sinal')}</h2>
      <SendingForm
        sending={sending}
        waiting={t('Waiting for the servers…', 'Esperando os servidores…')}
        explain={explain}
        label={t('Send', 'Enviar')}
        mayCancel={!isSending}
        onCancel={() => dialog.current!.close()}
      >
        <label>
          {t('Name of the signal', 'Nome do sinal')}
          <input name="name" required defaultValue={name} />
        </label>
        <label class="queue-wide">
          {t('Value, as JSON', 'Valor, em JSON')}
          <textarea name="value" rows={3} spellcheck={false} placeholder="null" />
        </label>
      </SendingForm>
    </dialog>
  )
}
