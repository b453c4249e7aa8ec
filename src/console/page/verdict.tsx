/** The state of the cluster in one sentence, which every view shows. */

import type { LiveStatus } from '../../protocol/live.ts'
import { commandName } from './installation.ts'
import { connection, isAnswering, isServing, status } from './live.ts'
import { capitalised, list, number, serversNamed, stateNamed, t } from './words.ts'

type Judgement = [mood: 'good' | 'warn' | 'bad' | 'faint', text: string]

function judge({ servers, view, comparison, processes }: LiveStatus): Judgement {
  if (comparison?.differences.length) return ['bad', t('The files differ', 'Os arquivos diferem')]
  if (servers.length === 0) return ['warn', t('No server is known yet', 'Ainda não há servidores')]
  const able = servers.filter((server) => isAnswering(server) && server.state !== 'cut-off' && server.state !== 'full')
  if (able.length < (view?.quorum ?? 1))
    return ['bad', t('No majority: writes wait', 'Sem maioria: as escritas esperam')]
  const troubled = servers.find((server) => !isAnswering(server)) ?? servers.find((server) => !isServing(server))
  if (troubled !== undefined) {
    const ranks = servers.filter(({ state }) => state === troubled.state).map(({ rank }) => rank)
    const verb = ranks.length === 1 ? t('is', 'está') : t('are', 'estão')
    return ['warn', `${capitalised(serversNamed(...ranks))} ${verb} ${stateNamed(troubled.state)}`]
  }
  const down = processes.filter(
    ({ role, state }) => (state === 'down' || state === 'silent') && role !== 'client' && role !== 'server',
  )
  if (down.length > 0) return ['warn', `${t('No answer', 'Sem resposta')}: ${list(down.map(({ name }) => name))}`]
  if (comparison?.ranks.length !== servers.length)
    return ['faint', t('Comparing the files…', 'Comparando os arquivos…')]
  if (servers.length === 1) return ['good', t('The only server is running', 'O único servidor está ativo')]
  return ['good', t('All servers hold the same bytes', 'Todos têm os mesmos bytes')]
}

export function Verdict() {
  let judgement: Judgement = ['faint', t('Connecting…', 'Conectando…')]
  if (connection.value === 'lost') judgement = ['bad', t('The console does not answer', 'O console não responde')]
  else if (connection.value === 'open' && status.value !== null) judgement = judge(status.value)
  const [mood, text] = judgement
  return (
    <p class="verdict" role="status">
      <i class={`dot ${mood}`} /> {text}
    </p>
  )
}

/** Says which files differ, and on which servers. */
export function Differences() {
  const differences = status.value?.comparison?.differences ?? []
  if (differences.length === 0) return null
  return (
    <div class="notice bad" role="alert">
      {differences.map(({ log, bytes, groups, damaged }) => {
        const versions = groups.map((ranks) => serversNamed(...ranks)).join(' ≠ ')
        const where = serversNamed(...damaged)
        return (
          <p key={log}>
            <code>{log}.jsonl</code>{' '}
            {damaged.length > 0 && t(`is damaged on ${where}. `, `está danificado: ${where}. `)}
            {groups.length > 1 &&
              t(
                `differs in its first ${number(bytes)} bytes: ${versions}.`,
                `difere nos primeiros ${number(bytes)} bytes: ${versions}.`,
              )}
          </p>
        )
      })}
      <p>
        <code>{commandName} verify</code>{' '}
        {t('finds the first line that differs.', 'encontra a primeira linha diferente.')}
      </p>
    </div>
  )
}
