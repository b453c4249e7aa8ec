/** The page Messages: channels and users, and what was said. */
import { useState } from 'preact/hooks'
import { type ApiError, call } from '../api.ts'
import { Search } from '../parts.tsx'
import { usePoll } from '../poll.ts'
import { shownName, withoutHash } from '../queue-names.ts'
import { linkTo, route } from '../route.ts'
import { lastChannel, user } from '../settings.ts'
import { number, t } from '../words.ts'
import { type MessageTarget, prepare } from './composer.tsx'
import { Conversation } from './conversation.tsx'
import { followNames, MAX_NAMES, type Names, type NamesPage } from './names.ts'

const NAMES_MS = 2000
const PAGE = 1000
const MAX_SHOWN = 40

type Service = 'channels' | 'users'
type Reply = Record<Service, string[]> & { next: string | null; stale?: boolean }

const askFor =
  (service: Service) =>
  async (after: string | null): Promise<NamesPage | null> => {
    try {
      const reply = await call<Reply>(service, { after, limit: PAGE })
      return { names: reply[service], next: reply.next, stale: reply.stale === true }
    } catch (error) {
      // A limited user may list its channels, but no accounts.
      if ((error as ApiError).reason === 'no_right') return { names: [], next: null, stale: false }
      if (after !== null && (error as ApiError).code.startsWith('unknown_')) return null
      throw error
    }
  }

const matching = (names: readonly string[], filter: string): string[] =>
  names.filter((name) => name.toLowerCase().includes(filter.toLowerCase()))

export function Messages() {
  const [, kind, name] = route.value
  const [names, setNames] = useState<Record<Service, Names> | null>(null)
  const [readers] = useState(() => [followNames(askFor('channels')), followNames(askFor('users'))])
  const [hasFailed, setHasFailed] = useState(false)
  const [firstChannel, setFirstChannel] = useState(lastChannel.peek() || undefined)
  const [filter, setFilter] = useState('')
  const [problem, setProblem] = useState('')

  usePoll(NAMES_MS, async () => {
    const [channels, users] = await Promise.all(readers.map((read) => read().catch(() => null)))
    setHasFailed(!channels || !users)
    if (!channels || !users) return
    setNames({ channels, users })
    setFirstChannel((first) => first ?? channels.names[0] ?? 'lobby')
  }, [name])

  const channel = kind === 'channel' && name ? name : firstChannel
  let place: MessageTarget | null = channel === undefined ? null : { channel }
  if (kind === 'user' && name) place = { user: user.value, with: name }
  const typed = filter.trim()
  const [channels, users] = [names?.channels.names ?? [], names?.users.names ?? []]
  const wanted = channels.includes(typed) ? typed : withoutHash(typed)
  const go = (to: 'channel' | 'user', found: string): void => {
    location.assign(linkTo('messages', to, found))
    setFilter('')
  }
  /** Enter opens the name that was typed, or else the first that is listed. Only without any does it create one. */
  const enter = (event: SubmitEvent): void => {
    event.preventDefault()
    if (wanted === '' || names === null) return
    const [someChannel, someUser] = [matching(channels, wanted)[0], matching(users, typed)[0]]
    if (channels.includes(wanted)) go('channel', wanted)
    else if (users.includes(typed)) go('user', typed)
    else if (someChannel !== undefined) go('channel', someChannel)
    else if (someUser !== undefined) go('user', someUser)
    else void create()
  }
  const create = async (): Promise<void> => {
    try {
      await prepare('channel', wanted)
      go('channel', wanted)
    } catch (error) {
      setProblem((error as Error).message)
    }
  }
  const type = (text: string): void => {
    setFilter(text)
    setProblem('')
  }
  return (
    <div class="messages">
      <h1 class="unseen">{t('Messages', 'Mensagens')}</h1>
      <nav class="menu" aria-label={t('Channels and users', 'Canais e usuários')}>
        <form onSubmit={enter}>
          <Search label={t('Find or create…', 'Buscar ou criar…')} value={filter} onInput={type} />
        </form>
        {names !== null && (hasFailed || names.channels.stale || names.users.stale) && (
          <p class="faint">{t('The newest names may be missing.', 'Os nomes mais novos podem estar faltando.')}</p>
        )}
        <h2>{t('Channels', 'Canais')}</h2>
        <NameList
          kind="channel"
          names={names?.channels}
          filter={wanted}
          current={kind === 'user' ? undefined : channel}
        />
        {wanted !== '' && !channels.includes(wanted) && (
          <button type="button" onClick={create}>
            {t('Create', 'Criar')} #{wanted}
          </button>
        )}
        <output class="bad">{problem}</output>
        <h2>{t('Users', 'Usuários')}</h2>
        <NameList kind="user" names={names?.users} filter={typed} current={kind === 'user' ? name : undefined} />
      </nav>
      {place === null ? (
        <p class="faint">{t('Waiting for the servers…', 'Esperando os servidores…')}</p>
      ) : (
        <Conversation key={`${kind}/${name}`} place={place} />
      )}
    </div>
  )
}

type NameListProps = {
  kind: 'channel' | 'user'
  names: Names | undefined
  filter: string
  current: string | undefined
}

function NameList({ kind, names, filter, current }: NameListProps) {
  if (names === undefined) return null
  const most = number(MAX_NAMES)
  const found = matching(names.names, filter)
  const more = number(found.length - MAX_SHOWN)
  return (
    <ul>
      {found.slice(0, MAX_SHOWN).map((name) => (
        <li key={name}>
          <a href={linkTo('messages', kind, name)} aria-current={name === current ? 'page' : undefined}>
            {kind === 'channel' ? `#${shownName(name)}` : name}
          </a>
        </li>
      ))}
      {found.length === 0 && <li class="faint">{t('none', 'nenhum')}</li>}
      {found.length > MAX_SHOWN && <li class="faint">{t(`and ${more} more`, `e mais ${more}`)}</li>}
      {names.isCut && <li class="faint">{t(`among the first ${most} names`, `entre os primeiros ${most} nomes`)}</li>}
    </ul>
  )
}
