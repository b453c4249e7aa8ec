/** The page Clocks: how wrong the servers' physical clocks are, the Lamport clocks, and why both exist. */
import { useEffect, useState } from 'preact/hooks'
import type { LiveProcess, LiveServer } from '../../../protocol/console/live.ts'
import { withSign } from '../../../protocol/display/durations.ts'
import { isAnswering, isServing, now, status } from '../live.ts'
import { Composer } from '../messages/composer.tsx'
import { type Fact, Facts } from '../parts.tsx'
import { linkTo } from '../route.ts'
import { arrowsOf, type Note, ownTime } from '../score/notes.ts'
import { type Choice, newestFinished, Story } from '../score/story.tsx'
import { Table } from '../table.tsx'
import { duration, number, processNamed, serversNamed, stateNamed, t } from '../words.ts'
import { colourOf, OffsetPlot } from './plot.tsx'

export function Clocks() {
  return (
    <div class="clocks">
      <h1>{t('No two clocks agree', 'Não há dois relógios iguais')}</h1>
      <p class="lead">
        {t(
          'One server, the coordinator, reads all clocks, takes an average, and tells each server how far it is from that agreed time. This is Berkeley’s algorithm. It only sets the time of day, not the order of messages. A corrected clock runs faster or slower for a while, but it never goes back.',
          'Um servidor, o coordenador, lê todos os relógios, tira uma média e diz a cada um a que distância está dessa hora combinada. É o algoritmo de Berkeley. Ele só acerta a hora, não a ordem das mensagens. Um relógio corrigido anda mais rápido ou mais devagar por um tempo, mas nunca volta.',
        )}
      </p>
      <div class="clocks-pair">
        <OffsetPlot />
        <Offsets />
      </div>
      <h2>{t('Lamport clocks', 'Relógios de Lamport')}</h2>
      <p class="lead">
        {t(
          'Each process also keeps a counter. It adds one when it sends, and catches up with the sender when it receives. So an effect never has a smaller number than its cause, whatever the physical clocks say.',
          'Cada processo também tem um contador. Soma um ao enviar e alcança o remetente ao receber. Assim, um efeito nunca tem um número menor que a sua causa, digam o que disserem os relógios físicos.',
        )}
      </p>
      <LamportTimes />
      <TwoWays />
    </div>
  )
}

const signed = (value: number): string => withSign(value, (size) => number(size, 1))

function Offsets() {
  const remarkOn = (server: LiveServer): string => {
    if (!isServing(server)) return stateNamed(server.state)
    if (server.state === 'following') return t('not corrected with LOG_URL', 'sem correção com LOG_URL')
    if (server.time?.errorMs == null) return t('not measured', 'não medido')
    const remarks = [
      server.time.coordinator === server.rank && t('coordinator', 'coordenador'),
      server.time.slewing && t('being corrected', 'em correção'),
    ]
    return remarks.filter(Boolean).join(', ')
  }
  const nameOf = (server: LiveServer) => (
    <>
      <i class={`dot ${colourOf(server.rank)}`} /> {serversNamed(server.rank)}
      <small>{remarkOn(server)}</small>
    </>
  )
  const column = (title: string, show: (time: NonNullable<LiveServer['time']>) => string) => ({
    title,
    show: (server: LiveServer) => (server.time?.errorMs == null || !isAnswering(server) ? '–' : show(server.time)),
  })
  return (
    <section class="scrolls" tabIndex={0} aria-label={t('Offsets', 'Desvios')}>
      <Table
        look="offsets"
        caption={t('Distance from the agreed time now, in ms', 'Distância da hora combinada agora, em ms')}
        items={status.value?.servers ?? []}
        keyOf={({ rank }) => rank}
        name={{ title: t('server', 'servidor'), show: nameOf }}
        numbers={[
          column(t('own clock', 'próprio'), ({ rawOffsetMs }) => signed(rawOffsetMs)),
          column(t('correction', 'correção'), ({ offsetMs, rawOffsetMs }) => signed(offsetMs - rawOffsetMs)),
          column(t('corrected', 'corrigido'), ({ offsetMs }) => signed(offsetMs)),
          column(t('error', 'erro'), ({ errorMs }) => `± ${number(errorMs!, 1)}`),
        ]}
      />
    </section>
  )
}

function LamportTimes() {
  // The processes come in the order of their addresses, which under Docker is not that of the servers' ranks.
  const rankOf = ({ role, name }: LiveProcess): number => (role === 'server' ? Number(name.split('-')[1]) : 0)
  const processes = (status.value?.processes ?? []).toSorted((a, b) => rankOf(a) - rankOf(b))
  const facts = processes.map(
    ({ name, clock, state }): Fact => [processNamed(name), state === 'down' ? '–' : number(clock)],
  )
  return <Facts look="lamport" facts={facts} />
}

/** One message, drawn by its causes or by the machines' own clocks. */
function TwoWays() {
  const [byClocks, setByClocks] = useState(false)
  const [shown, setShown] = useState<Choice | null>(null)
  useEffect(
    () => (shown?.log === 'publications' ? undefined : now.subscribe(() => setShown(newestFinished()))),
    [shown?.log],
  )
  return (
    <>
      <h2>{t('One message, drawn in two ways', 'Uma mensagem, desenhada de dois jeitos')}</h2>
      <label class="switch card">
        <input type="checkbox" checked={byClocks} onChange={(event) => setByClocks(event.currentTarget.checked)} />
        {t('Draw by the machines’ own clocks', 'Desenhar pelos relógios das máquinas')}
      </label>
      {shown === null ? (
        <p class="lead">{t('Send a message, and it is drawn here.', 'Envie uma mensagem, e ela é desenhada aqui.')}</p>
      ) : (
        <Story {...shown} byClocks={byClocks} explain={(notes) => explanationOf(notes, byClocks)}>
          <button type="button" onClick={() => setShown(newestFinished() ?? shown)}>
            {t('Show the newest', 'Mostrar a mais nova')}
          </button>
        </Story>
      )}
      <div class="say">
        <Composer place={{ channel: 'lobby' }} onPlaced={(position) => setShown({ log: 'publications', position })} />
      </div>
    </>
  )
}

function explanationOf(notes: readonly Note[], byClocks: boolean) {
  if (!byClocks)
    return t(
      'This is the true order: every message arrives after it was sent.',
      'Esta é a ordem verdadeira: toda mensagem chega depois de sair.',
    )
  const apart = Math.max(...arrowsOf(notes).map(({ from, to }) => ownTime(from) - ownTime(to)))
  if (apart > 0)
    return t(
      `The machines’ clocks were at least ${duration(apart)} apart, so the dashed arrows run backwards: they arrive before they were sent. The numbers are Lamport times. They never fall along an arrow, and that is why they order the events.`,
      `Os relógios das máquinas diferiam em pelo menos ${duration(apart)}, por isso as setas tracejadas andam para trás: chegam antes de sair. Os números são tempos de Lamport. Nunca diminuem ao longo de uma seta, e por isso são eles que ordenam os eventos.`,
    )
  return (
    <>
      {t(
        'These machines’ clocks agree, so no arrow runs backwards. ',
        'Os relógios destas máquinas concordam, então nenhuma seta anda para trás. ',
      )}
      <a href={linkTo('lab')}>{t('Set one clock wrong in the Lab', 'Desacerte um relógio no Lab')}</a>
      {t(', and look again.', ' e olhe de novo.')}
    </>
  )
}
