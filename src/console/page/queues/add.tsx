/** The form that adds a job. It sends the payload as it was typed, so no digit is lost. */
import { useRef } from 'preact/hooks'
import type { QueueView } from '../../../services/queues/view.ts'
import { ApiError, mayHaveArrived } from '../api.ts'
import { shownName } from '../queue-names.ts'
import { linkTo } from '../route.ts'
import { t } from '../words.ts'
import { SendingForm, useSending } from './sending-form.tsx'
import { problemOf, useWriting } from './writing.ts'

const LONGEST_DELAY_SECONDS = 400 * 86_400

/** @throws {ApiError} if a field is not JSON */
function paramsOf(channel: string, form: FormData): string {
  const typed = (name: string): string => String(form.get(name) ?? '').trim()
  const json = (name: string): string => {
    try {
      JSON.parse(typed(name))
      return `"${name}":${typed(name)}`
    } catch (error) {
      const problem = t(`the ${name} is not JSON`, `o ${name} não é JSON`)
      throw new ApiError('bad_request', t(`${problem}: ${(error as Error).message}`, problem))
    }
  }
  const plain = JSON.stringify({
    channel,
    priority: Number(typed('priority')) || undefined,
    delay_ms: Number(typed('delay')) * 1000 || undefined,
    key: typed('key') || undefined,
    dedupe: form.has('id') ? typed('id') : undefined,
  })
  const exact = typed('meta') === '' ? ['payload'] : ['payload', 'meta']
  return `{${exact.map(json).join(',')},${plain.slice(1)}`
}

export function AddJob({ queue: { queue, channel, workflow } }: { queue: QueueView }) {
  const write = useWriting()
  const dialog = useRef<HTMLDialogElement>(null)
  const sending = useSending(async (form) => {
    try {
      const { n } = await write<{ n: number }>('enqueue', paramsOf(channel, form))
      // Whoever has left this queue meanwhile is not brought back.
      if (dialog.current === null) return
      dialog.current.close()
      location.assign(linkTo('queues', queue, n))
    } catch (error) {
      dialog.current?.showModal()
      throw error
    }
  })
  const open = (): void => {
    const { outcome } = sending
    // A job that may have arrived must be sent again as it was, or it could be added twice.
    if (outcome === null || (outcome !== 'sending' && !mayHaveArrived(outcome))) {
      dialog.current!.querySelector('form')!.reset()
      sending.forgetError()
    }
    dialog.current!.showModal()
  }
  const title = t('Add a job', 'Adicionar uma tarefa')
  return (
    <>
      <button type="button" aria-haspopup="dialog" onClick={open}>
        {title}
      </button>
      <dialog ref={dialog} aria-labelledby="add-title">
        <h2 id="add-title">{title}</h2>
        <p class="lead">
          {t(
            `Every queue of the channel #${shownName(channel)} gets it.`,
            `Todas as filas do canal #${shownName(channel)} a recebem.`,
          )}
        </p>
        <SendingForm
          sending={sending}
          waiting={t('Waiting for the servers…', 'Esperando os servidores…')}
          explain={problemOf}
          onCancel={() => dialog.current!.close()}
        >
          <label>
            {t('Payload, as JSON', 'Payload, em JSON')}
            <textarea name="payload" required rows={6} spellcheck={false} placeholder='{"to": "ana"}' />
          </label>
          {workflow && (
            <label>
              {t('Workflow id', 'Id do workflow')}
              <input name="id" required />
            </label>
          )}
          <label>
            {t('Priority', 'Prioridade')}
            <input name="priority" type="number" min={0} max={255} placeholder="0" />
          </label>
          <label>
            {t('Delay, in seconds', 'Atraso, em segundos')}
            <input name="delay" type="number" min={0} max={LONGEST_DELAY_SECONDS} placeholder="0" />
          </label>
          <label>
            {t('Key', 'Chave')}
            <input name="key" />
          </label>
          <label>
            {t('Meta, as JSON', 'Meta, em JSON')}
            <input name="meta" spellcheck={false} />
          </label>
        </SendingForm>
      </dialog>
    </>
  )
}
