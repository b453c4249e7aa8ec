/** The last lines of the public files up to a position, as sentences, newest first. */
import type { PastLine } from '../../../protocol/console/past.ts'
import { Meta } from '../parts.tsx'
import { shownName } from '../queue-names.ts'
import { refusalNamed } from '../refusals.ts'
import { linkTo } from '../route.ts'
import { eventNamed, number, t } from '../words.ts'

/** How many positions `/past` covers. */
const POSITIONS = 12

/** One line, or a gap: all neighbouring positions whose lines are gone. */
type Row = { first: number; last: number; line: PastLine | undefined }

function rowsOf(lines: PastLine[], position: number): Row[] {
  const rows: Row[] = []
  for (let n = position; n > Math.max(0, position - POSITIONS); n--) {
    const [line, newer] = [lines.find((one) => one.n === n), rows.at(-1)]
    if (line === undefined && newer !== undefined && newer.line === undefined) newer.first = n
    else rows.push({ first: n, last: n, line })
  }
  return rows
}

export function Lines({ lines, position }: { lines: PastLine[]; position: number }) {
  return (
    <section>
      <h2>{t('The last lines', 'As últimas linhas')}</h2>
      {position === 0 && <p class="faint">{t('The files are empty.', 'Os arquivos estão vazios.')}</p>}
      <ol class="past-lines">
        {rowsOf(lines, position).map(({ first, last, line }) => (
          <li key={last}>
            <a class="number" href={linkTo('history', first)}>
              {first === last ? number(last) : `${number(first)}–${number(last)}`}
            </a>
            {line === undefined ? (
              <span class="faint">{t('expired or erased', 'expirado ou apagado')}</span>
            ) : (
              <Line line={line} />
            )}
          </li>
        ))}
      </ol>
    </section>
  )
}

function Line({ line }: { line: PastLine }) {
  return (
    <>
      <span>
        {sentenceOf(line) ?? eventNamed(line.log)}{' '}
        {line.payload !== undefined ? <code>{line.payload}</code> : line.message !== undefined && <q>{line.message}</q>}
        {line.meta !== undefined && <Meta json={line.meta} />}
      </span>
      <code class="faint">{line.log}.jsonl</code>
    </>
  )
}

function sentenceOfQueue({ op, queue, channel, worker = t('a worker', 'um worker') }: PastLine): string | undefined {
  const sentences: Record<string, string> = {
    set: t(`the queue ${queue} is set up`, `a fila ${queue} é configurada`),
    take: t(`${worker} asks for jobs of ${queue}`, `${worker} pede tarefas de ${queue}`),
    extend: t(`a lease of ${queue} is extended`, `uma reserva de ${queue} é prorrogada`),
    finish: t(`${worker} reports on jobs of ${queue}`, `${worker} presta contas de tarefas de ${queue}`),
    retry: t(`jobs of ${queue} are retried`, `tarefas de ${queue} são repetidas`),
    drop: t(`jobs of ${queue} are dropped`, `tarefas de ${queue} são descartadas`),
    load: t(`the queue ${queue} reads its backlog`, `a fila ${queue} lê as tarefas acumuladas`),
    delete: t(`the queue ${queue} is deleted`, `a fila ${queue} é apagada`),
    add: t(`jobs are added to #${channel}`, `tarefas são acrescentadas a #${channel}`),
    purge: t(`the queue ${queue} is purged`, `a fila ${queue} é esvaziada`),
    schedule: t(`a schedule for #${channel} is set`, `um agendamento de #${channel} é configurado`),
    unschedule: t(`a schedule for #${channel} is deleted`, `um agendamento de #${channel} é apagado`),
    clock: t('a server tells its time for the schedules', 'um servidor informa a sua hora para os agendamentos'),
    move: t(
      `a schedule for #${channel} follows a jump of the clocks`,
      `um agendamento de #${channel} acompanha um salto dos relógios`,
    ),
    fire: t(`a schedule adds a job to #${channel}`, `um agendamento acrescenta uma tarefa a #${channel}`),
    run: t(`a workflow of ${queue} records its progress`, `um workflow de ${queue} registra o seu progresso`),
    wait: t(`a job of ${queue} begins to wait`, `uma tarefa de ${queue} começa a esperar`),
    signal: t(`a job of ${queue} gets a signal`, `uma tarefa de ${queue} recebe um sinal`),
    cancel: t(`a workflow of ${queue} is cancelled`, `um workflow de ${queue} é cancelado`),
  }
  return sentences[op ?? '']
}

function sentenceOfListener({ op, route, name, src, dst }: PastLine): string | undefined {
  const routes = new Map([
    ['exchange', t(`the exchange ${name} is declared`, `a exchange ${name} é declarada`)],
    ['queue', t(`the AMQP queue ${name} is declared`, `a fila AMQP ${name} é declarada`)],
    ['deleted', t(`the AMQP queue ${name} is deleted`, `a fila AMQP ${name} é apagada`)],
    ['binding', t(`${dst} is bound to the exchange ${src}`, `${dst} é ligada à exchange ${src}`)],
    ['removed', t('the listener removes routes', 'o listener remove rotas')],
  ])
  const sentences = new Map([
    ['hold', t(`the listener ${name} asks to be the active one`, `o listener ${name} pede para entrar em serviço`)],
    ['renew', t('the active listener renews its term', 'o listener em serviço renova seu mandato')],
    ['release', t('the active listener ends its term', 'o listener em serviço encerra seu mandato')],
    ['set', routes.get(route ?? '') ?? t('the listener changes routes', 'o listener altera rotas')],
  ])
  return sentences.get(op ?? '')
}

function sentenceOfUpload({ op, channel }: PastLine): string {
  if (op === 'begin') return t(`an upload for #${channel} begins`, `começa um upload para #${channel}`)
  if (op === 'piece') return t(`a piece of an upload for #${channel}`, `uma parte de um upload para #${channel}`)
  if (op === 'abandon') return t('an upload is abandoned', 'um upload é abandonado')
  if (op === 'claim') return t('a message claims its upload', 'uma mensagem reserva o seu upload')
  return t('an upload is committed', 'um upload é confirmado')
}

/** Undefined if the line's file says all that the page knows of it. */
function sentenceOf(stored: PastLine): string | undefined {
  const line = { ...stored }
  if (line.queue) line.queue = shownName(line.queue)
  if (line.channel) line.channel = shownName(line.channel)
  const { log, user, channel, src, dst, operation, name, title, skipped } = line
  switch (log === 'playlists' ? `playlist ${operation}` : log) {
    case 'logins':
      return t(`${user} logs in`, `${user} entra`)
    case 'channels':
      return t(`#${channel} is created`, `#${channel} é criado`)
    case 'publications':
      if (user === '') return t(`a message in #${channel}`, `uma mensagem em #${channel}`)
      return t(`${user} in #${channel}`, `${user} em #${channel}`)
    case 'messages':
      return t(`${src} writes privately to ${dst}`, `${src} escreve em particular para ${dst}`)
    case 'plays':
      return t(`${user} plays ${title}`, `${user} ouve ${title}`)
    case 'profiles':
      return t(`${user} updates their profile`, `${user} atualiza o perfil`)
    case 'playlist create':
      return t(`${user} creates the playlist ${name}`, `${user} cria a playlist ${name}`)
    case 'playlist delete':
      return t(`${user} deletes the playlist ${name}`, `${user} apaga a playlist ${name}`)
    case 'playlist add':
      return t(`${user} adds ${title} to ${name}`, `${user} põe ${title} em ${name}`)
    case 'playlist remove':
      return t(`${user} removes ${title} from ${name}`, `${user} tira ${title} de ${name}`)
    case 'skipped':
      return `${eventNamed(log)}: ${refusalNamed(skipped ?? '')}`
    case 'queues':
      return sentenceOfQueue(line)
    case '_pieces':
      return sentenceOfUpload(line)
    case 'routes':
      return sentenceOfListener(line)
    case 'services':
      return name && t(`a worker announces the service ${name}`, `um worker anuncia o serviço ${name}`)
    default:
      return undefined
  }
}
