/** Free play: the servers' last half minute above the buttons that break them. Without a Lab, the commands to type. */

import { linkTo } from '../route.ts'
import { t } from '../words.ts'
import { FaultPanel, faultTexts } from './faults.tsx'
import { Strip } from './strip.tsx'

const LiveStrip = () => (
  <Strip shown={null} onChoose={({ log, position }) => location.assign(linkTo('now', log, position))} />
)

export function Workbench({ servers }: { servers: number[] }) {
  return (
    <>
      <LiveStrip />
      <FaultPanel servers={servers} />
    </>
  )
}

export function Breaking({ servers }: { servers: number[] }) {
  return (
    <>
      <h1>{t('Break something', 'Quebre alguma coisa')}</h1>
      <p class="lead">
        {t(
          'These are the real servers. Break one, and watch the others go on. Every fault heals by itself. New to all this?',
          'Estes são os servidores de verdade. Quebre um e veja os outros continuarem. Toda falha se conserta sozinha. É a sua primeira vez?',
        )}{' '}
        <a href={linkTo('lab', 1)}>{t('Begin with lesson 1.', 'Comece pela lição 1.')}</a>
      </p>
      <Workbench servers={servers} />
    </>
  )
}

const SERVER = 'compasso-server-2'

export function Commands() {
  const { pause, kill, cut, clock } = faultTexts()
  const commands = [
    [pause, `docker pause ${SERVER}`, `docker unpause ${SERVER}`],
    [kill, `docker kill ${SERVER}`, `docker start ${SERVER}`],
    [
      cut,
      `docker network disconnect compasso_default ${SERVER}`,
      `docker network connect --alias server compasso_default ${SERVER}`,
    ],
    [clock, 'CLOCK_SKEW_MS=2:+5000 docker compose up -d', 'docker compose up -d'],
  ] as const
  return (
    <>
      <h1>{t('Break it from a terminal', 'Quebre pelo terminal')}</h1>
      <p class="lead">
        {t(
          <>
            This page cannot break this cluster. The buttons, the lessons and the challenge need <code>npm start</code>{' '}
            or <code>docker compose up</code> on this machine, with the built-in engine, on loopback, and without{' '}
            <code>LAB=0</code>, <code>ACCESS=keys</code> or <code>HTTP_HOSTS</code>. Under Docker, you can type these
            commands instead. Their faults do not heal by themselves.
          </>,
          <>
            Esta página não pode quebrar este cluster. Os botões, as lições e o desafio exigem <code>npm start</code> ou{' '}
            <code>docker compose up</code> nesta máquina, com o motor embutido, em loopback e sem <code>LAB=0</code>,{' '}
            <code>ACCESS=keys</code> ou <code>HTTP_HOSTS</code>. No Docker, você pode digitar estes comandos. Essas
            falhas não se consertam sozinhas.
          </>,
        )}
      </p>
      <LiveStrip />
      <dl class="commands">
        {commands.map(([{ action }, breaks, heals]) => (
          <div key={action}>
            <dt>{action}</dt>
            <dd>
              <code>{breaks}</code>
            </dd>
            <dd class="faint">
              {t('To heal it', 'Para consertar')}: <code>{heals}</code>
            </dd>
          </div>
        ))}
      </dl>
      <p class="notice warn">
        {t(
          <>
            <code>docker compose up</code> applies all settings again. Repeat the variables that you started with, such
            as <code>ACCESS=keys</code>, or keep them in <code>.env</code>.
          </>,
          <>
            <code>docker compose up</code> aplica de novo todas as configurações. Repita as variáveis com que você
            iniciou, como <code>ACCESS=keys</code>, ou guarde-as em <code>.env</code>.
          </>,
        )}
      </p>
    </>
  )
}
