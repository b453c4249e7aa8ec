/** The buttons that remove a row. The question and the outcome are outside the rows, which move and go meanwhile. */
import type { VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { ApiError } from '../../api.ts'
import { capitalised, t } from '../../words.ts'
import { Question } from '../actions.tsx'
import type { Plan, Removal } from './removals.ts'

export type ButtonOf = (removal: Removal) => VNode

type Asking = { buttonOf: ButtonOf; dialogue: VNode; forgetOutcome(): void }

export function useAsking(onRemoved?: () => void): Asking {
  const [asked, setAsked] = useState<(Plan & { label: string }) | null>(null)
  const [outcome, setOutcome] = useState<{ tone: string; text: string } | null>(null)
  const output = useRef<HTMLOutputElement>(null)
  const report = (tone: string, text: string): void => {
    output.current?.focus()
    setOutcome({ tone, text })
  }
  const fail = ({ message }: ApiError): void => report('bad', capitalised(message))
  /** An open question must not turn into that of an earlier press whose count was slow. */
  const lastPressed = useRef<Removal | null>(null)
  const ask = async (removal: Removal): Promise<void> => {
    lastPressed.current = removal
    const plan = await removal.plan()
    if (lastPressed.current === removal) setAsked({ ...plan, label: removal.label })
  }
  const remove = async ({ run, success }: Plan): Promise<void> => {
    report('faint', t('Waiting for the listener…', 'Esperando o listener…'))
    await run()
    setOutcome({ tone: 'good', text: success })
    onRemoved?.()
  }
  return {
    buttonOf: (removal) => (
      <button
        type="button"
        aria-haspopup="dialog"
        aria-label={`${removal.label} ${removal.subject}`}
        onClick={() => ask(removal).catch(fail)}
      >
        {removal.label}
      </button>
    ),
    dialogue: (
      <>
        <output ref={output} tabIndex={-1} class={outcome?.tone}>
          {outcome?.text}
        </output>
        {asked !== null && (
          <Question action={asked} onYes={() => remove(asked).catch(fail)} onClose={() => setAsked(null)} />
        )}
      </>
    ),
    forgetOutcome: () => setOutcome(null),
  }
}
