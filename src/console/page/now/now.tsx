/** The first screen: the last half minute of every server, the jobs, and the story of one message. */

import type { ComponentType } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { isBusy, isServing, now, status } from '../live.ts'
import { Composer } from '../messages/composer.tsx'
import { linkTo, route } from '../route.ts'
import { type Choice, newestFinished, Story } from '../score/story.tsx'
import { t } from '../words.ts'
import { Jobs } from './jobs.tsx'

/** How long a story stays before a newer one replaces it. */
const READING_MS = 10_000
/** When a server is lost, the story changes this soon, to show how the others go on. */
const AFTER_LOSS_MS = 2500

const choose = ({ log, position }: Choice): void => location.replace(linkTo('now', log, position))

type NowProps = {
  /** Draws the last half minute of every server. It belongs to the Lab, because it also has the menus for faults. */
  Strip: ComponentType<{ shown: Choice | null; onChoose(choice: Choice): void }>
  hasLab: boolean
}

export function Now({ Strip, hasLab }: NowProps) {
  const [, log, position] = route.value
  const chosen = log && position ? { log, position: Number(position) } : null
  const [newest, setNewest] = useState<Choice | null>(null)
  const stage = useRef<HTMLDivElement>(null)
  const isFollowing = chosen === null

  useEffect(() => {
    if (!isFollowing) return
    let nextAt = 0
    let servingBefore = 0
    return now.subscribe((time) => {
      const serving = status.peek()?.servers.filter(isServing).length ?? 0
      if (serving < servingBefore) nextAt = time + AFTER_LOSS_MS
      servingBefore = serving
      // Replacing the story would take the focus away from somebody who uses the keyboard.
      if (time < nextAt || (nextAt > 0 && stage.current?.querySelector(':focus-visible'))) return
      const found = newestFinished()
      if (found === null) return
      nextAt = time + (found.log === 'publications' ? READING_MS : READING_MS / 5)
      setNewest(found)
    })
  }, [isFollowing])

  const shown = chosen ?? newest
  const show = (position: number): void => {
    if ((route.peek()[0] || 'now') === 'now') choose({ log: 'publications', position })
  }
  return (
    <>
      <h1 class="unseen">{t('Now', 'Agora')}</h1>
      <p class="introduction">
        {t(
          'Compasso is a replicated cluster for messages, jobs and RPC. The broker brings it requests, and the proxy delivers publications to the subscribers. ',
          'O Compasso é um cluster replicado para mensagens, tarefas e RPC. O broker traz os pedidos, e o proxy entrega as publicações aos assinantes. ',
        )}
        {hasLab && (
          <a href={linkTo('lab', 1)}>{t('New here? Take the first lesson.', 'Primeira vez? Faça a primeira lição.')}</a>
        )}
      </p>
      <Strip shown={shown} onChoose={choose} />
      <Jobs />
      <div class="say first">
        <Composer place={{ channel: 'lobby' }} onPlaced={show} />
      </div>
      <div ref={stage}>
        {shown === null ? (
          <div class="invitation">
            <h2>{t('Say something, and watch it travel', 'Diga algo e veja a viagem')}</h2>
            <p class="faint">
              {t(
                'The next message or job appears here as a score: from the client to the servers, onto their disks, and back.',
                'A próxima mensagem ou tarefa aparece aqui como uma partitura: do cliente aos servidores, aos discos, e de volta.',
              )}
            </p>
          </div>
        ) : (
          <Story {...shown} entrance={!isBusy()} onUse={() => choose(shown)}>
            <button type="button" onClick={() => (isFollowing ? choose(shown) : location.replace(linkTo('now')))}>
              {isFollowing ? t('Keep this one', 'Ficar nesta') : t('Follow the newest', 'Seguir a mais nova')}
            </button>
          </Story>
        )}
      </div>
    </>
  )
}
