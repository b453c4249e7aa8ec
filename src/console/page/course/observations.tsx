/** Shows what a lesson has observed. */
import type { ComponentChildren } from 'preact'
import type { Observation, Said, Symptoms } from '../../../protocol/console/lab.ts'
import { isUncertain } from '../api.ts'
import { refusalNamed } from '../refusals.ts'
import { Table } from '../table.tsx'
import { capitalised, duration, locale, number, serversNamed, signedDuration, t } from '../words.ts'
import { describeFault } from './faults.tsx'

type Of<Type> = Extract<Observation, { type: Type }>

export function Observed({ what }: { what: Observation }) {
  switch (what.type) {
    case 'said':
      return <Request {...what} verb={t('says', 'diz')} />
    case 'repeated':
      return <Request {...what} verb={t('repeats, with the same id,', 'repete, com o mesmo id,')} />
    case 'created':
      return <Request {...what} verb={t('creates the channel', 'cria o canal')} />
    case 'fault':
      return <p class="event bad">{describeFault(what.kind, what.servers, what.ms)}</p>
    case 'healed':
      return (
        <p class="event good">
          {t('All servers work together again.', 'Todos os servidores voltaram a trabalhar juntos.')}
        </p>
      )
    case 'compared':
      if (!what.areSame) return <p class="event bad">{t('The files differ.', 'Os arquivos são diferentes.')}</p>
      return (
        <p class="event good">{t('All files agree, byte for byte.', 'Todos os arquivos coincidem, byte a byte.')}</p>
      )
    case 'joined':
      return <p class="event">{t('Bento and Clara subscribe.', 'Bento e Clara assinam o canal.')}</p>
    case 'heard':
      return (
        <p class="event">
          Bento {t('heard', 'ouviu')} <b>{what.live.join(' ') || t('nothing', 'nada')}</b>. Clara {t('heard', 'ouviu')}{' '}
          <b>{what.fromStart.join(' ')}</b>.
        </p>
      )
    case 'stranded':
      return (
        <p class="event">
          {t(
            `Messages that server ${what.server} has received, but cannot put into its file alone`,
            `Mensagens que o servidor ${what.server} tem, mas não pode pôr no arquivo sozinho`,
          )}
          : <b>{number(what.events)}</b>
        </p>
      )
    case 'leased':
      return (
        <p class="event">
          {capitalised(what.user)}{' '}
          {t(`takes job ${what.job}, and gets lease`, `pega a tarefa ${what.job} e recebe a reserva`)}{' '}
          <b>{what.lease}</b>.
        </p>
      )
    case 'asleep':
      return (
        <p class="event bad">
          {capitalised(what.user)} {t('is paused, and the lease runs out.', 'para, e a reserva expira.')}
        </p>
      )
    case 'awake':
      return (
        <p class="event">
          {capitalised(what.user)} {t('wakes up, and has noticed nothing.', 'acorda, sem ter notado nada.')}
        </p>
      )
    case 'finished':
      return (
        <p class="event">
          {capitalised(what.user)} {t('says “done”, with lease', 'diz “pronto”, com a reserva')} {what.lease} →{' '}
          <Answer code={what.answer} />
        </p>
      )
    case 'stamps':
      return <Stamps {...what} />
    case 'files':
      return <Files {...what} />
    case 'clocks':
      return (
        <ByServer
          caption={
            what.laterMs === undefined
              ? t('Distance from the agreed time', 'Distância da hora combinada')
              : `${duration(what.laterMs)} ${t('later', 'depois')}`
          }
          servers={what.clocks}
          rows={[
            [t('The machine’s clock', 'Relógio da máquina'), ({ machineMs }) => signedDuration(machineMs)],
            [t('The corrected clock', 'Relógio corrigido'), ({ correctedMs }) => signedDuration(correctedMs)],
          ]}
        />
      )
    case 'symptoms':
      return <Clues {...what} />
    // A score needs the whole width, so the lesson shows it below its steps.
    case 'score':
      return null
  }
}

/** An OK, or an error in words. */
function Answer({ code }: { code: string }) {
  if (code === 'OK') return <b class="good">OK</b>
  const verdict = isUncertain({ code }) ? t('no OK', 'sem OK') : t('refused', 'recusado')
  return <b class="warn">{`${verdict}: ${refusalNamed(code)}`}</b>
}

function Request({ user, verb, text, answer, ms }: Said & { verb: string }) {
  return (
    <p class="event">
      {capitalised(user)} {verb} “{text}” → <Answer code={answer} />{' '}
      <span class="faint">
        {t('after', 'após')} {duration(ms)}
      </span>
    </p>
  )
}

const colourOf = (user: string): string => (user === 'bento' ? 'tell' : 'ask')

function Stamps({ stamps }: Of<'stamps'>) {
  return (
    <div class="slips">
      {stamps.map(({ user, text, server, clock, time }) => (
        <div key={user} class="slip card stamped">
          <p>
            <span class="faint">
              {capitalised(user)}, {t('through', 'pelo')} {serversNamed(server)}
            </span>
            <q class={colourOf(user)}>{text}</q>
            {time !== undefined && (
              <span>
                {t('That server’s clock:', 'Relógio desse servidor:')}{' '}
                <b>{new Date(time).toLocaleTimeString(locale(), { hour12: false })}</b>
              </span>
            )}
          </p>
          <p class="stamp">
            {t('stamp', 'carimbo')} <b>{number(clock)}</b>
          </p>
        </div>
      ))}
    </div>
  )
}

function Files({ file, copies, broken }: Of<'files'>) {
  return (
    <figure>
      <figcaption>
        {t('Read from each server’s', 'Lido, em cada servidor, de')} <code>{file}</code>.{' '}
        {t('The number on the left is the position in the order.', 'O número à esquerda é a posição na ordem.')}
      </figcaption>
      <div class="slips">
        {copies.map(({ server, lines, isUnread }) => (
          <div key={server} class={`slip card file-copy ${broken.includes(server) ? 'broken' : ''}`}>
            <p>
              <b>{serversNamed(server)}</b>{' '}
              {broken.includes(server) && <span class="bad">✕ {t('broken', 'com falha')}</span>}
            </p>
            {isUnread && <p class="faint">{t('cannot be read until it is back', 'só pode ser lido quando voltar')}</p>}
            {lines.length === 0 && !isUnread && <p class="faint">{t('nothing yet', 'nada ainda')}</p>}
            {lines.map(({ n, user, text, clock }) => (
              <p key={n}>
                <span class={colourOf(user)}>
                  <span class="faint">{number(n)}</span> {user === '' ? `#${text}` : `${capitalised(user)}: ${text}`}
                </span>{' '}
                <small class="faint">
                  {t('stamp', 'carimbo')} {number(clock)}
                </small>
              </p>
            ))}
          </div>
        ))}
      </div>
    </figure>
  )
}

function Clues({ sent, servers }: Of<'symptoms'>) {
  const reactions: Record<Symptoms['process'], string> = {
    answers: t('answers', 'responde'),
    silent: t('connects, says nothing', 'conecta e se cala'),
    gone: t('connection refused', 'conexão recusada'),
  }
  return (
    <ByServer
      caption={t(`The clues, after ${sent} messages`, `As pistas, após ${sent} mensagens`)}
      servers={servers}
      rows={[
        [t('Asked how it is', 'Ao ser consultado'), ({ process }) => reactions[process]],
        [t('Messages taken from clients', 'Mensagens aceitas de clientes'), ({ taken }) => taken],
        [t('Messages in its file', 'Mensagens no arquivo'), ({ held }) => held],
        [t('Quickest OK', 'OK mais rápido'), ({ answerMs }) => (answerMs === null ? '–' : duration(answerMs))],
        [
          t('Error of its clock', 'Erro do relógio'),
          ({ clockMs }) => (clockMs === null ? '–' : signedDuration(clockMs)),
        ],
      ]}
    />
  )
}

type ByServerProps<Row> = {
  caption: string
  servers: Row[]
  rows: [title: string, cell: (of: Row) => ComponentChildren][]
}

function ByServer<Row extends { server: number }>({ caption, servers, rows }: ByServerProps<Row>) {
  const texts = servers.map((one) => ({
    title: serversNamed(one.server),
    show: ([, cell]: (typeof rows)[number]) => cell(one),
  }))
  return (
    <Table
      look="by-server"
      items={rows}
      keyOf={([title]) => title}
      name={{ title: caption, show: ([title]) => title }}
      numbers={[]}
      texts={texts}
    />
  )
}
