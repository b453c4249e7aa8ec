/** The state of the cluster in one sentence, which every page shows. */

import type { FileChange } from '../../protocol/changes.ts'
import type { LiveServer, LiveStatus } from '../../protocol/console/live.ts'
import type { Values } from '../../protocol/display/diagnosis.ts'
import { OF_CLUSTER } from '../../protocol/display/troubles.ts'
import { nameOf } from './diagnosis.tsx'
import { commandName } from './installation.ts'
import { connection, isAnswering, isServing, isSurvivor, status } from './live.ts'
import { capitalised, list, number, serversNamed, stateNamed, t } from './words.ts'

type Judgement = [mood: 'good' | 'warn' | 'bad' | 'faint', text: string]

const named = (kind: keyof typeof OF_CLUSTER, values: Values = {}): string => nameOf({ row: OF_CLUSTER[kind], values })

/** The files in a state of repair, each with the ranks of its servers. */
function filesThatAre(wanted: FileChange['state'], servers: readonly LiveServer[]): [log: string, ranks: number[]][] {
  const files = new Map<string, number[]>()
  for (const { rank, changes = [] } of servers)
    for (const { log, state } of changes) if (state === wanted) files.set(log, [...(files.get(log) ?? []), rank])
  return [...files]
}

const UNABLE: readonly LiveServer['state'][] = ['cut-off', 'full', 'loading', 'repairing']

/** The servers go on without ref, so whatever is wrong with them comes first. */
function judge(status: LiveStatus): Judgement {
  const [mood, text] = judgeServers(status)
  if (!status.refAway) return [mood, text]
  if (mood === 'bad' || mood === 'warn') return [mood, `${text}; ${named('ref_away')}`]
  return ['warn', t('The servers go on while ref is away', 'Os servidores seguem sem o ref')]
}

/** No other server could repair this one's files, or make up a majority. */
const isSingle = ({ servers, view }: LiveStatus): boolean => servers.length === 1 && (view?.quorum ?? 1) === 1

function judgeSingle(server: LiveServer): Judgement | null {
  if (server.changes?.some(({ state }) => state !== 'repaired'))
    return ['bad', t('A file is damaged', 'Um arquivo está danificado')]
  if (isAnswering(server) && !UNABLE.includes(server.state) && !isSurvivor(server)) return null
  const state = isSurvivor(server) ? stateNamed('frozen') : stateNamed(server.state)
  return ['bad', t(`The server is ${state}: writes wait`, `O servidor está ${state}: as escritas esperam`)]
}

function judgeServers(status: LiveStatus): Judgement {
  const { servers, view, comparison, processes, refAway } = status
  const ofSingle = isSingle(status) ? judgeSingle(servers[0]!) : null
  if (ofSingle !== null) return ofSingle
  if (filesThatAre('lost', servers).length > 0)
    return ['bad', t('A file has no good copy', 'Um arquivo não tem cópia boa')]
  if (comparison?.differences.length || filesThatAre('repairing', servers).length > 0)
    return ['bad', t('The files differ', 'Os arquivos diferem')]
  if (servers.length === 0) return ['warn', t('No server is known yet', 'Ainda não há servidores')]
  const able = servers.filter((server) => isAnswering(server) && !UNABLE.includes(server.state))
  const stalled = servers.filter(({ stalledMs }) => stalledMs !== undefined)
  const standsStill = stalled.length > 0 && servers.filter(isServing).every((server) => stalled.includes(server))
  if (able.length < (view?.quorum ?? 1) || servers.some(isSurvivor))
    return standsStill
      ? ['bad', `${t('No majority', 'Sem maioria')}: ${named('standstill')}`]
      : ['bad', named('no_majority')]
  if (standsStill) return ['bad', named('standstill')]
  if (able.some(({ diskFull }) => diskFull)) return ['bad', named('disk_full')]
  const troubled = servers.find((server) => !isAnswering(server)) ?? servers.find((server) => !isServing(server))
  if (troubled !== undefined) {
    const ranks = servers.filter(({ state }) => state === troubled.state).map(({ rank }) => rank)
    const verb = ranks.length === 1 ? t('is', 'está') : t('are', 'estão')
    return ['warn', `${serversNamed(...ranks)} ${verb} ${stateNamed(troubled.state)}`]
  }
  if (stalled.length > 0) {
    const where = serversNamed(...stalled.map(({ rank }) => rank))
    return ['warn', named('partial_standstill', { servers: where })]
  }
  const others = ['client', 'server', ...(refAway ? ['ref'] : [])]
  const down = processes.filter(({ role, state }) => (state === 'down' || state === 'silent') && !others.includes(role))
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
      <i class={`dot ${mood}`} /> {capitalised(text)}
    </p>
  )
}

/** Says which files differ, are being repaired or were repaired lately, and on which servers. */
export function Differences() {
  const servers = status.value?.servers ?? []
  const [lost, repairing] = [filesThatAre('lost', servers), filesThatAre('repairing', servers)]
  const mentioned = [...lost, ...repairing].map(([log]) => log)
  const isAlone = status.value !== null && isSingle(status.value)
  return (
    <>
      {(isAlone ? lost : []).map(([log]) => (
        <p key={log} class="notice bad" role="alert">
          <code>{log}.jsonl</code>{' '}
          {t(
            'is damaged. A running server gives up the damaged lines within a minute, and the rest goes on. To see ' +
              'what is lost, or what to do if this notice stays, run',
            'está danificado. Um servidor ativo abandona as linhas danificadas em um minuto, e o resto continua. Para ' +
              'ver o que se perdeu, ou o que fazer se este aviso ficar, execute',
          )}{' '}
          <code>{commandName} doctor</code>
        </p>
      ))}
      {(isAlone ? [] : lost).map(([log]) => (
        <p key={log} class="notice bad" role="alert">
          {t('No server has a good copy of', 'Nenhum servidor tem uma cópia boa de')} <code>{log}.jsonl</code>.{' '}
          {t(
            'If a server is down, start it. Otherwise running servers give up the damaged lines within a minute. If ' +
              'this notice stays, keep all folders: they may have the only copy of confirmed writes. For the remedy, run',
            'Se um servidor está fora do ar, inicie-o. Senão, os servidores ativos abandonam as linhas danificadas em um ' +
              'minuto. Se este aviso ficar, guarde todas as pastas: elas podem ter a única cópia de escritas confirmadas. ' +
              'Para a solução, execute',
          )}{' '}
          <code>{commandName} doctor</code>
        </p>
      ))}
      {repairing.map(([log, ranks]) => (
        <p key={log} class="notice bad" role="alert">
          <code>{log}.jsonl</code>{' '}
          {t(
            `is damaged on ${serversNamed(...ranks)}, and is being repaired.`,
            `está danificado e em reparo: ${serversNamed(...ranks)}.`,
          )}
        </p>
      ))}
      {filesThatAre('repaired', servers).map(([log, ranks]) => (
        <p key={log} class="notice repaired" role="note">
          <code>{log}.jsonl</code>{' '}
          {t(
            `was changed on ${serversNamed(...ranks)}, and has been repaired.`,
            `foi alterado e já está reparado: ${serversNamed(...ranks)}.`,
          )}
        </p>
      ))}
      <Compared except={mentioned} />
    </>
  )
}

/** What the comparison of the checksums has found. */
function Compared({ except }: { except: readonly string[] }) {
  const differences = (status.value?.comparison?.differences ?? []).filter(({ log }) => !except.includes(log))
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
