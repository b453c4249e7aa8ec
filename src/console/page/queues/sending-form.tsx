/** The form of a dialog that adds or sends something. It sends one request at a time, and shows why that has failed. */
import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiError } from '../api.ts'
import { t } from '../words.ts'

export type Sending = {
  outcome: 'sending' | ApiError | null
  submit(event: SubmitEvent): Promise<void>
  forgetError(): void
}

/** @param send may throw an `ApiError` */
export function useSending(send: (form: FormData) => Promise<void>): Sending {
  const [outcome, setOutcome] = useState<Sending['outcome']>(null)
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault()
    if (outcome === 'sending') return
    setOutcome('sending')
    try {
      await send(new FormData(event.target as HTMLFormElement, event.submitter))
      setOutcome(null)
    } catch (error) {
      setOutcome(error as ApiError)
    }
  }
  return { outcome, submit, forgetError: () => void (outcome === 'sending' || setOutcome(null)) }
}

type Props = {
  sending: Sending
  /** What the form says while its request is under way. */
  waiting: string
  explain(error: ApiError): ComponentChildren
  /** That of the button which sends; "Add" by default. */
  label?: string
  mayCancel?: boolean
  onCancel(): void
  children: ComponentChildren
}

export function SendingForm({ sending, waiting, explain, label, mayCancel = true, onCancel, children }: Props): VNode {
  const { outcome, submit, forgetError } = sending
  return (
    <form class="queue-add" onSubmit={submit} onInput={forgetError}>
      {children}
      <div class="row">
        <button type="button" disabled={!mayCancel} onClick={onCancel}>
          {t('Cancel', 'Cancelar')}
        </button>
        <button type="submit" class="primary">
          {label ?? t('Add', 'Adicionar')}
        </button>
        <output class={outcome === 'sending' ? 'faint' : 'bad'}>
          {outcome === 'sending' ? waiting : outcome && explain(outcome)}
        </output>
      </div>
    </form>
  )
}
