/** The forms that add a queue, an exchange and a binding. Each is a request to the management API. */
import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { ApiError, Refusal } from '../../api.ts'
import { linkToAmqpQueue, visibleName } from '../../queue-names.ts'
import { linkTo } from '../../route.ts'
import { capitalised, t } from '../../words.ts'
import { readQueues } from '../list.ts'
import { SendingForm, useSending } from '../sending-form.tsx'
import { manage } from './manage.ts'

type Typed = (field: string) => string
type Kind = {
  title(): string
  Fields(props: { vhost: string }): VNode
  /** @param path has the virtual host after its first name */
  requestOf(typed: Typed, given: object): { method: string; path: [string, ...string[]]; body: object }
  /** A declaration also succeeds if the same thing exists. */
  success(typed: Typed, vhost: string): ComponentChildren
}

const EXCHANGE_TYPES = ['direct', 'fanout', 'topic', 'headers', 'x-delayed-message']
const UNDECLARED = 'undeclared'

/** The first rows of a long list may lack what was added. */
const linkToList = (list: string, filter: string): string =>
  `${linkTo('amqp', list)}?${new URLSearchParams({ filter })}`

const KINDS = {
  queue: {
    title: () => t('Add a queue', 'Adicionar uma fila'),
    Fields: () => <Declaration types={['', 'classic', 'quorum']} />,
    requestOf: (typed, given) => ({
      method: 'PUT',
      path: ['queues', typed('name')],
      body: { ...flagsOf(typed), arguments: { ...given, ...(typed('type') && { 'x-queue-type': typed('type') }) } },
    }),
    success(typed, vhost) {
      const [name, isInMemory] = [typed('name'), typed('auto') !== '' && typed('durable') === '']
      const link = <a href={isInMemory ? linkToList('queues', name) : linkToAmqpQueue({ vhost, name })}>{name}</a>
      return t(<>The queue {link} is ready.</>, <>A fila {link} está pronta.</>)
    },
  },
  exchange: {
    title: () => t('Add an exchange', 'Adicionar uma exchange'),
    Fields: () => <Declaration types={EXCHANGE_TYPES} />,
    requestOf: (typed, given) => ({
      method: 'PUT',
      path: ['exchanges', typed('name')],
      body: { ...flagsOf(typed), type: typed('type'), arguments: given },
    }),
    success(typed) {
      const link = <a href={linkToList('exchanges', typed('name'))}>{typed('name')}</a>
      return t(<>The exchange {link} is ready.</>, <>A exchange {link} está pronta.</>)
    },
  },
  binding: {
    title: () => t('Add a binding', 'Adicionar um binding'),
    Fields: Ends,
    requestOf: (typed, given) => ({
      method: 'POST',
      path: ['bindings', 'e', typed('source'), typed('to')[0]!, typed('destination')],
      body: { routing_key: typed('key'), arguments: given },
    }),
    success: (typed) => (
      <>
        {visibleName(typed('destination'))}{' '}
        <a href={linkToList('bindings', typed('destination'))}>{t('is bound', 'está ligada')}</a> {t('to', 'a')}{' '}
        {visibleName(typed('source'))}.
      </>
    ),
  },
} satisfies Record<string, Kind>

const flagsOf = (typed: Typed): object => ({ durable: typed('durable') !== '', auto_delete: typed('auto') !== '' })

const NAME_FIELDS = ['name', 'source', 'destination']

/** Spaces around a text are a slip, unless a program has declared that very name and the field suggests it. */
function typedIn(form: FormData, dialog: HTMLDialogElement): Typed {
  return (field) => {
    const text = String(form.get(field) ?? '')
    const suggested = dialog.querySelector<HTMLInputElement>(`input[name=${field}]`)?.list?.options ?? []
    if ([...suggested].some(({ value }) => value === text)) return text
    if (text.trim() !== '' || !NAME_FIELDS.includes(field)) return text.trim()
    throw new ApiError('bad_request', t('a name needs more than spaces', 'um nome precisa de mais que espaços'))
  }
}

/** The listener knows a native queue only after a declaration, which its owner may not want. So the form asks first. */
async function explainMissing(error: ApiError, vhost: string, queue: string): Promise<never> {
  const isMissing = error instanceof Refusal && error.description.startsWith('no queue ') && vhost === '/'
  const native = isMissing ? (await readQueues({ queue }).catch(() => null))?.queues[0] : undefined
  if (native === undefined) throw error
  if (native.workflow)
    throw new ApiError(
      'bad_request',
      t(
        `the destination ${queue} is a queue of workflows, and a message cannot start one.`,
        `o destino ${queue} é uma fila de workflows, e uma mensagem não inicia um.`,
      ),
    )
  throw new ApiError(
    UNDECLARED,
    t(
      `${queue} is a native queue. Once it is declared as a durable queue, AMQP clients share it with its workers.`,
      `${queue} é uma fila nativa. Declarada como fila durável, ela é dividida entre clientes AMQP e seus workers.`,
    ),
  )
}

function explain({ code, message }: ApiError): ComponentChildren {
  if (code !== UNDECLARED) return capitalised(message)
  return (
    <>
      {message}{' '}
      <button type="submit" name="declare" value="yes">
        {t('Declare and bind', 'Declarar e ligar')}
      </button>
    </>
  )
}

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

export function Adding({ kinds, onOpen }: { kinds: readonly (keyof typeof KINDS)[]; onOpen?(): void }): VNode {
  const [kind, setKind] = useState<Kind | null>(null)
  const [success, setSuccess] = useState<ComponentChildren>('')
  const open = (chosen: Kind): void => {
    setSuccess('')
    setKind(chosen)
    onOpen?.()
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

type FormProps = { kind: Kind; onSuccess(text: ComponentChildren): void; onClose(): void }

function Form({ kind, onSuccess, onClose }: FormProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  const [chosen, setChosen] = useState<string | null>(null)
  const listed = useNames('vhosts')
  const vhosts = listed.length > 0 ? listed : ['/']
  const vhost = chosen ?? vhosts[0]!
  useEffect(() => dialog.current!.showModal(), [])
  const sending = useSending(async (form) => {
    const typed = typedIn(form, dialog.current!)
    const { method, path, body } = kind.requestOf(typed, argumentsOf(typed('arguments')))
    if (form.has('declare')) await manage('PUT', ['queues', vhost, typed('destination')], { body: { durable: true } })
    await manage(method, [path[0], vhost, ...path.slice(1)], { body }).catch((error: ApiError) =>
      form.has('destination') ? explainMissing(error, vhost, typed('destination')) : Promise.reject(error),
    )
    onSuccess(kind.success(typed, vhost))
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
        explain={explain}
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
