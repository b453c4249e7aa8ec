/** The messages of one channel, or between two users: live, in pages, or searched. */
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type ApiError, call } from '../api.ts'
import { connection } from '../live.ts'
import { Meta, Search } from '../parts.tsx'
import { shownPayload } from '../payloads.ts'
import { usePoll } from '../poll.ts'
import { shownName } from '../queue-names.ts'
import { linkTo } from '../route.ts'
import { number, t, timeOf } from '../words.ts'
import { Composer, type Message, type MessagePage, type MessageTarget } from './composer.tsx'

const PAGE = 50
/** The newest page is polled. A stream would bring every message of a busy channel, and nobody can read that many. */
const LIVE_MS = 700
/** Other pages are read again only until a current answer has come. */
const RETRY_MS = 3000
const TYPING_MS = 250
/** One page of a search reads at most this many pieces of the history. "Older" goes on from there. */
const SEARCH_PIECES = 20
const SEARCH_PIECE = 1000
const SHOWN_PAYLOAD = 2000

const authorOf = (message: Message): string => message.user ?? message.src ?? ''
const shortened = (json: string): string => (json.length > SHOWN_PAYLOAD ? `${json.slice(0, SHOWN_PAYLOAD)}…` : json)
const textOf = ({ message }: Message) =>
  message.trim() === '' ? <i class="faint">{t('(empty)', '(vazia)')}</i> : message
const lastOf = ({ items }: MessagePage): number => items.at(-1)?.n ?? 0
const plain = (text: string): string => text.normalize('NFD').replace(/\p{M}/gu, '').toLowerCase()

/** The newest messages before a position that contain a text, ignoring case and accents. */
async function readPage(
  place: MessageTarget,
  before: number | null,
  search: string,
  signal: AbortSignal,
): Promise<MessagePage> {
  if (search === '') return call('history', { ...place, before, limit: PAGE })
  const wanted = plain(search)
  let items: Message[] = []
  let next = before
  let stale = false
  for (let piece = 0; piece < SEARCH_PIECES && !signal.aborted; piece++) {
    const page = await call<MessagePage>('history', { ...place, before: next, limit: SEARCH_PIECE })
    stale ||= page.stale === true
    items = [
      ...page.items.filter((item) => plain(`${authorOf(item)} ${shownPayload(item) ?? item.message}`).includes(wanted)),
      ...items,
    ]
    if (items.length > PAGE) return { items: items.slice(-PAGE), next: items.at(-PAGE)!.n, stale }
    next = page.next
    if (next === null) break
  }
  return { items, next, stale }
}

export function Conversation({ place }: { place: MessageTarget }) {
  const [typed, setTyped] = useState('')
  /** `befores` has the end of each older page that was opened. Without any, the newest page is shown. */
  const [query, setQuery] = useState({ search: '', befores: [] as number[] })
  const [page, setPage] = useState<MessagePage | null>(null)
  const [problem, setProblem] = useState('')
  const scroller = useRef<HTMLElement>(null)
  const isAtBottom = useRef(true)
  const { search, befores } = query
  const isLive = search === '' && befores.length === 0

  useEffect(() => {
    if (typed.trim() === search) return
    const timer = setTimeout(() => setQuery({ search: typed.trim(), befores: [] }), TYPING_MS)
    return () => clearTimeout(timer)
  }, [typed, search])
  // A new search, page or user must not show the messages of the previous one.
  useLayoutEffect(() => setPage(null), [search, befores.at(-1), JSON.stringify(place)])
  usePoll(
    isLive ? LIVE_MS : RETRY_MS,
    async (signal) => {
      const read: MessagePage | ApiError = await readPage(place, befores.at(-1) ?? null, search, signal).catch(
        (error: ApiError) =>
          // The channel or the user will exist with the first message.
          error.code.startsWith('unknown_') ? { items: [], next: null } : error,
      )
      if (signal.aborted) return
      setProblem(read instanceof Error ? read.message : '')
      if (read instanceof Error) return
      // A server that is cut off may lack messages that another one has already shown.
      setPage((shown) =>
        shown !== null && read.stale && lastOf(shown) > lastOf(read) ? { ...shown, stale: true } : read,
      )
      return isLive || read.stale ? undefined : 'done'
    },
    [query, JSON.stringify(place)],
  )
  useLayoutEffect(() => {
    if (isAtBottom.current) scroller.current!.scrollTop = scroller.current!.scrollHeight
  }, [page])

  const onScroll = (): void => {
    const { scrollTop, clientHeight, scrollHeight } = scroller.current!
    isAtBottom.current = scrollHeight - scrollTop - clientHeight < 20
  }
  const showNewest = (): void => {
    isAtBottom.current = true
    setTyped('')
    setQuery({ search: '', befores: [] })
  }
  const older = page?.next ?? null
  const staleText = t(
    'The server that answered may lack the newest messages.',
    'O servidor que respondeu pode não ter as mensagens mais novas.',
  )
  const warning = problem || (page?.stale ? staleText : '')
  const isDirect = 'with' in place
  return (
    <div class="conversation">
      <div class="row">
        <h2>{isDirect ? `${place.user} ${t('and', 'e')} ${place.with}` : `#${shownName(place.channel)}`}</h2>
        {isLive && warning === '' && connection.value !== 'lost' && (
          <span class="faint">
            <i class="dot good" /> {t('live', 'ao vivo')}
          </span>
        )}
        <Search
          label={t('Search the history', 'Buscar no histórico')}
          placeholder={t('Search…', 'Buscar…')}
          value={typed}
          onInput={setTyped}
        />
        <button
          type="button"
          disabled={older === null || befores.includes(older)}
          onClick={() => setQuery({ search, befores: [...befores, older!] })}
        >
          {t('Older', 'Anteriores')}
        </button>
        <button
          type="button"
          disabled={befores.length === 0}
          onClick={() => setQuery({ search, befores: befores.slice(0, -1) })}
        >
          {t('Newer', 'Seguintes')}
        </button>
      </div>
      {warning && <p class="notice warn">{warning}</p>}
      <section ref={scroller} tabIndex={0} aria-label={t('Messages', 'Mensagens')} onScroll={onScroll}>
        <ol>
          {page?.items.map((item) => (
            <li key={item.n}>
              <time>{timeOf(item.timestamp)}</time>
              <b>{authorOf(item)}</b>
              <p>
                {shownPayload(item) === undefined ? textOf(item) : <code>{shortened(shownPayload(item)!)}</code>}
                {item.meta !== undefined && <Meta json={shortened(item.meta)} />}
              </p>
              <a href={linkTo('now', isDirect ? 'messages' : 'publications', item.n)}>
                <span>{t('how did it get here?', 'como chegou aqui?')}</span> {number(item.n)} ›
              </a>
            </li>
          ))}
        </ol>
        {page === null && problem === '' && <p class="empty">{t('Reading…', 'Lendo…')}</p>}
        {page?.items.length === 0 && <p class="empty">{describeNothing(search, older, page.floor)}</p>}
      </section>
      <Composer place={place} onSent={showNewest} />
    </div>
  )
}

function describeNothing(search: string, older: number | null, floor = 0): string {
  if (older !== null)
    return t('Nothing so far. “Older” looks further back.', 'Nada até aqui. “Anteriores” procura mais atrás.')
  if (search !== '') return t(`No message contains “${search}”.`, `Nenhuma mensagem contém “${search}”.`)
  if (floor > 0) return t('Older messages have expired.', 'As mensagens mais antigas expiraram.')
  return t('Nobody has said anything here yet.', 'Ninguém disse nada aqui ainda.')
}
