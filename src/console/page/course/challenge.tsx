/** The challenge "Break the promise". */
import type { ChallengeState, LabState, Verdict } from '../../../protocol/console/lab.ts'
import { notes, statuses } from '../live.ts'
import { type Fact, Facts } from '../parts.tsx'
import { number, t } from '../words.ts'
import { Workbench } from './breaking.tsx'
import { order } from './state.ts'

const SHOWN_FINDINGS = 3

export function Challenge({ state: { challenge, servers } }: { state: LabState }) {
  const phase = challenge?.phase
  const isRunning = phase === 'running'
  const isWaiting = phase === 'preparing' || phase === 'judging'
  return (
    <>
      <h1>{t('Break the promise', 'Quebre a promessa')}</h1>
      <p class="lead">
        {t(
          'Compasso promises that a message with an OK is never lost or doubled, and that the servers’ files never differ. You have three minutes and every fault to prove it wrong, while four writers keep publishing. Stopping the cluster does not count.',
          'O Compasso promete que uma mensagem com OK nunca se perde nem se duplica, e que os arquivos dos servidores nunca divergem. Você tem três minutos e todas as falhas para provar o contrário, enquanto quatro autores publicam sem parar. Parar o cluster não vale.',
        )}
      </p>
      <div class="scoreboard row">
        {challenge && <Tally {...challenge} />}
        <button
          type="button"
          class="primary"
          aria-disabled={isWaiting}
          onClick={() => isWaiting || order(isRunning ? 'verdict' : 'challenge')}
        >
          {isRunning || isWaiting
            ? t('Check the files now', 'Conferir os arquivos agora')
            : t('Start the three minutes', 'Começar os três minutos')}
        </button>
      </div>
      <div role="status">
        {isWaiting && (
          <p class="lead">
            {t('Healing the cluster, and reading its files…', 'Consertando o cluster e lendo os arquivos…')}
          </p>
        )}
        {challenge?.verdict && <Result challenge={challenge} verdict={challenge.verdict} />}
        {challenge?.failure && (
          <div class="grade card warn">
            <h2>{t('There is no verdict', 'Não há veredito')}</h2>
            <p lang="en">{challenge.failure}</p>
            <SaveButton challenge={challenge} />
          </div>
        )}
      </div>
      {isRunning && <Workbench servers={servers} />}
    </>
  )
}

function Tally({ leftMs, acknowledged, unanswered, attacks }: ChallengeState) {
  const seconds = Math.ceil(leftMs / 1000)
  const facts: Fact[] = [
    [t('time left', 'tempo restante'), `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`],
    [t('with OK', 'com OK'), number(acknowledged)],
    [t('without OK', 'sem OK'), number(unanswered)],
    [t('your faults', 'suas falhas'), number(attacks.length)],
  ]
  return <Facts facts={facts} />
}

function Result({ challenge, verdict }: { challenge: ChallengeState; verdict: Verdict }) {
  const findings = [
    [t('Lost messages', 'Mensagens perdidas'), verdict.lost],
    [t('Doubled messages', 'Mensagens duplicadas'), verdict.doubled],
    [t('Files that differ', 'Arquivos divergentes'), verdict.different],
  ] as const
  const holds = findings.every(([, found]) => found.length === 0)
  const count = number(challenge.acknowledged)
  return (
    <div class={`grade card ${holds ? 'good' : 'bad'}`}>
      <h2>
        {holds ? t('The promise holds', 'A promessa se mantém') : t('You broke the promise', 'Você quebrou a promessa')}
      </h2>
      <p>
        {holds
          ? t(
              `All ${count} messages with an OK are in every server’s file, once each.`,
              `Todas as ${count} mensagens com OK estão no arquivo de cada servidor, uma vez cada.`,
            )
          : t(
              'You have found a bug. Please report it with the file below, and keep the data directory.',
              'Você achou um bug. Relate-o com o arquivo abaixo e guarde o diretório de dados.',
            )}
      </p>
      <ul>
        {findings.map(([name, found]) => (
          <li key={name}>
            {name}: <b>{number(found.length)}</b> <code>{found.slice(0, SHOWN_FINDINGS).join(', ')}</code>
          </li>
        ))}
      </ul>
      <SaveButton challenge={challenge} />
    </div>
  )
}

function SaveButton({ challenge }: { challenge: ChallengeState }) {
  const save = (): void => {
    const report = { challenge, statuses: statuses.value, trace: [...notes.values()].flat() }
    const href = URL.createObjectURL(new Blob([JSON.stringify(report)], { type: 'application/json' }))
    Object.assign(document.createElement('a'), { href, download: 'compasso-challenge.json' }).click()
    URL.revokeObjectURL(href)
  }
  return (
    <button type="button" onClick={save}>
      {t('Save report and trace', 'Salvar relatório e rastro')}
    </button>
  )
}
