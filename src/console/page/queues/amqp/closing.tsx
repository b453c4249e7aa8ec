/** Closes a connection. The question and the outcome are outside the rows, which move and go meanwhile. */
import type { VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import type { AmqpClient } from '../../../../protocol/console/amqp.ts'
import { type ApiError, request } from '../../api.ts'
import { capitalised, t } from '../../words.ts'
import { Question } from '../actions.tsx'

export type CloseButton = (client: AmqpClient) => VNode

export const nameOf = ({ name, address }: AmqpClient): string => name || address

export function useClosing(): [button: CloseButton, dialogue: VNode] {
  const [asked, setAsked] = useState<AmqpClient | null>(null)
  const [outcome, setOutcome] = useState<{ tone: string; text: string } | null>(null)
  const output = useRef<HTMLOutputElement>(null)
  const label = t('Close connection', 'Fechar conexão')
  const close = async (client: AmqpClient): Promise<void> => {
    output.current!.focus()
    setOutcome({ tone: 'faint', text: t('Waiting for the listener…', 'Esperando o listener…') })
    try {
      await request('/amqp/close', { id: client.id })
      setOutcome({ tone: 'good', text: t(`Closed: ${nameOf(client)}.`, `Conexão fechada: ${nameOf(client)}.`) })
    } catch (error) {
      const { code, message } = error as ApiError
      const gone = t('That connection has already ended.', 'Essa conexão já terminou.')
      setOutcome({ tone: 'bad', text: code === 'http_404' ? gone : capitalised(message) })
    }
  }
  return [
    (client) => (
      <button
        type="button"
        aria-haspopup="dialog"
        aria-label={`${label} ${nameOf(client)}`}
        onClick={() => setAsked(client)}
      >
        {label}
      </button>
    ),
    <>
      <output ref={output} tabIndex={-1} class={outcome?.tone}>
        {outcome?.text}
      </output>
      {asked !== null && (
        <Question
          action={{ label, question: questionOf(asked) }}
          onYes={() => close(asked)}
          onClose={() => setAsked(null)}
        />
      )}
    </>,
  ]
}

const questionOf = (client: AmqpClient): { title: string; text: string } => ({
  title: t(`Close the connection ${nameOf(client)}?`, `Fechar a conexão ${nameOf(client)}?`),
  text: t(
    `All unacked messages of ${client.user} at ${client.address} are requeued. Its exclusive queues are deleted with their messages, and so are auto-delete queues without another consumer. The client may connect again.`,
    `Todas as mensagens sem ack de ${client.user} em ${client.address} voltam à fila. Suas filas exclusivas são apagadas com as mensagens, assim como as filas auto-delete sem outro consumidor. O cliente pode se conectar de novo.`,
  ),
})
