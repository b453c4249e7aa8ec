/** The forms that add a queue, an exchange and a binding. Each is a request to the management API. */
import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, request } from '../../api.ts'
import { capitalised, t } from '../../words.ts'
import { SendingForm, useSending } from '../sending-form.tsx'

type Typed = (field: string) => string
type Kind = {
  title(): string
  Fields(props: { vhost: string }): VNode
  /** @param path has the virtual host after its first name */
  requestOf(typed: Typed, given: object): { method: string; path: [string, ...string[]]; body: object }
  /** A declaration also succeeds if the same thing exists. */
  success(typed: Typed): string
}

const EXCHANGE_TYPES = ['direct', 'fanout', 'topic', 'headers', 'x-delayed-message']

const KINDS = {
  queue: {
    title: () => t('Add a queue', 'Adicionar uma fila'),
    Fields: () => <Declaration types={['', 'classic', 'quorum']} />,
    requestOf: (typed, given) => ({
      method: 'PUT',
      path: ['queues', typed('name')],
      body: { ...flagsOf(typed), arguments: { ...given, ...(typed('type') && { 'x-queue-type': typed('type') }) } },
    }),
    success: (typed) => t(`The queue ${typed('name')} is ready.`, `A fila ${typed('name')} está pronta.`),
  },
  exchange: {
    title: () => t('Add an exchange', 'Adicionar uma exchange'),
    Fields: () => <Declaration types={EXCHANGE_TYPES} />,
    requestOf: (typed, given) => ({
      method: 'PUT',
      path: ['exchanges', typed('name')],
      body: { ...flagsOf(typed), type: typed('type'), arguments: given },
    }),
    success: (typed) => t(`The exchange ${typed('name')} is ready.`, `A exchange ${typed('name')} está pronta.`),
  },
  binding: {
    title: () => t('Add a binding', 'Adicionar um binding'),
    Fields: Ends,
    requestOf: (typed, given) => ({
      method: 'POST',
      path: ['bindings', 'e', typed('source'), typed('to')[0]!, typed('destination')],
      body: { routing_key: typed('key'), arguments: given },
    }),
    success: (typed) =>
      t(
        `${typed('destination')} is bound to ${typed('source')}.`,
        `${typed('destination')} está ligada a ${typed('source')}.`,
      ),
  },
} satisfies Record<string, Kind>

const flagsOf = (typed: Typed): object => ({ durable: typed('durable') !== '', auto_delete: typed('auto') !== '' })

const manage = async <Body,>(method: string, path: readonly string[], body?: object): Promise<Body> =>
  (await request<{ body: Body }>('/amqp/api', { method, path: path.map(encodeURIComponent).join('/'), body })).body

/** The names in a list of the API. They only help with typing, so a failure gives none. */
function useNames(...path: string[]): string[] {
  const [found, setFound] = useState({ key: '', names: [] as string[] })
  const key = JSON.stringify(path)
  useEffect(() => {
    let isWanted = true
    manage<{ name: string }[]>('GET', path).then(
      (rows) => isWanted && setFound({ key, names: rows.map(({ name }) => name).filter(Boolean) }),
      () => {},
    )
    return () => {
      isWanted = false
    }
  }, [key])
  return found.key === key ? found.names : []
}

/** @throws {ApiError} */
function argumentsOf(text: string): object {
  let given: unknown = null
  try {
    given = JSON.parse(text.trim() || '{}')
  } catch {
    // The error below says what is needed.
  }
  if (typeof given === 'object' && given !== null && !Array.isArray(given)) return given
  throw new ApiError('bad_request', t('the arguments must be a JSON object', 'os argumentos devem ser um objeto JSON'))
}

export function Adding({ kinds }: { kinds: readonly (keyof typeof KINDS)[] }): VNode {
  const [kind, setKind] = useState<Kind | null>(null)
  const [success, setSuccess] = useState('')
  const open = (chosen: Kind): void => {
    setSuccess('')
    setKind(chosen)
  }
  return (
    <div class="row amqp-adding">
      {kinds.map((name) => (
        <button key={name} type="button" aria-haspopup="dialog" onClick={() => open(KINDS[name])}>
          {KINDS[name].title()}
        </button>
      ))}
      <output class="good">{success}</output>
      {kind !== null && <Form kind={kind} onSuccess={setSuccess} onClose={() => setKind(null)} />}
    </div>
  )
}

function Form({ kind, onSuccess, onClose }: { kind: Kind; onSuccess(text: string): void; onClose(): void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  const [chosen, setChosen] = useState<string | null>(null)
  const listed = useNames('vhosts')
  const vhosts = listed.length > 0 ? listed : ['/']
  const vhost = chosen ?? vhosts[0]!
  useEffect(() => dialog.current!.showModal(), [])
  const sending = useSending(async (form) => {
    const typed: Typed = (field) => String(form.get(field) ?? '')
    const { method, path, body } = kind.requestOf(typed, argumentsOf(typed('arguments')))
    await manage(method, [path[0], vhost, ...path.slice(1)], body)
    onSuccess(kind.success(typed))
    dialog.current?.close()
  })
  // The outcome of a request must not be lost with its form.
  const mayCancel = sending.outcome !== 'sending'
  const keepOpen = (event: Event): unknown => mayCancel || event.preventDefault()
  return (
    <dialog ref={dialog} aria-labelledby="adding-title" onCancel={keepOpen} onClose={onClose}>
      <h2 id="adding-title">{kind.title()}</h2>
      <SendingForm
        sending={sending}
        waiting={t('Waiting for the listener…', 'Esperando o listener…')}
        explain={({ message }) => capitalised(message)}
        mayCancel={mayCancel}
        onCancel={() => dialog.current!.close()}
      >
        <label>
          Virtual host
          <select name="vhost" value={vhost} onInput={({ currentTarget }) => setChosen(currentTarget.value)}>
            <Options names={vhosts} />
          </select>
        </label>
        <kind.Fields vhost={vhost} />
        <label class="wide">
          {t('Arguments, as JSON', 'Argumentos, em JSON')}
          <textarea name="arguments" rows={3} spellcheck={false} placeholder="{}" />
        </label>
      </SendingForm>
    </dialog>
  )
}

const Options = ({ names }: { names: readonly string[] }): VNode => (
  <>
    {names.map((name) => (
      <option key={name} value={name}>
        {name || t("the virtual host's default", 'o padrão do virtual host')}
      </option>
    ))}
  </>
)

function Declaration({ types }: { types: readonly string[] }): VNode {
  return (
    <>
      <label>
        {t('Name', 'Nome')}
        <input name="name" required autofocus spellcheck={false} autocomplete="off" />
      </label>
      <label>
        {t('Type', 'Tipo')}
        <select name="type">
          <Options names={types} />
        </select>
      </label>
      <label class="flag">
        <input name="durable" type="checkbox" defaultChecked />
        {t('Durable', 'Durável')}
      </label>
      <label class="flag">
        <input name="auto" type="checkbox" />
        Auto-delete
      </label>
    </>
  )
}

function Ends({ vhost }: { vhost: string }): VNode {
  const [to, setTo] = useState('queues')
  const names = { exchanges: useNames('exchanges', vhost), queues: useNames('queues', vhost) }
  return (
    <>
      <label>
        {t('From the exchange', 'Da exchange')}
        <input name="source" list="adding-exchanges" required autofocus spellcheck={false} autocomplete="off" />
      </label>
      <label>
        Routing key
        <input name="key" spellcheck={false} autocomplete="off" />
      </label>
      <label>
        {t('Kind of destination', 'Tipo de destino')}
        <select name="to" value={to} onInput={({ currentTarget }) => setTo(currentTarget.value)}>
          <option value="queues">{t('queue', 'fila')}</option>
          <option value="exchanges">exchange</option>
        </select>
      </label>
      <label>
        {to === 'queues' ? t('To the queue', 'Para a fila') : t('To the exchange', 'Para a exchange')}
        <input name="destination" list={`adding-${to}`} required spellcheck={false} autocomplete="off" />
      </label>
      {Object.entries(names).map(([kind, list]) => (
        <datalist key={kind} id={`adding-${kind}`}>
          <Options names={list} />
        </datalist>
      ))}
    </>
  )
}
