/** The page Lab: its table of contents, and the part that the address names. */
import { useEffect } from 'preact/hooks'
import { linkTo, route } from '../route.ts'
import { t } from '../words.ts'
import { Breaking, Commands } from './breaking.tsx'
import { Challenge } from './challenge.tsx'
import { isPassed, Lesson } from './lesson.tsx'
import { lessonTexts } from './lesson-texts.ts'
import { Simulator } from './simulator.tsx'
import { isOff, lab } from './state.ts'

export function Lab() {
  const part = route.value[1] || 'faults'
  useEffect(() => void scrollTo(0, 0), [part])
  const link = (to: string | number) => ({ href: linkTo('lab', to), 'aria-current': String(to) === part })
  return (
    <div class="lab">
      <nav class="menu" aria-label={t('Lab', 'Laboratório')}>
        <a {...link('faults')}>{t('Faults', 'Falhas')}</a>
        {!isOff.value && (
          <>
            <ol aria-label={t('Lessons', 'Lições')}>
              {lessonTexts().map(({ title }, index) => (
                <li key={title}>
                  <a {...link(index + 1)} class={isPassed(index + 1) ? 'passed' : ''}>
                    <b>{index + 1}</b> <span>{title}</span>
                    {isPassed(index + 1) && <span class="unseen">{t(', passed', ', concluída')}</span>}
                  </a>
                </li>
              ))}
            </ol>
            <a {...link('challenge')}>{t('Challenge', 'Desafio')}</a>
          </>
        )}
        <a {...link('simulator')}>{t('Simulator', 'Simulador')}</a>
      </nav>
      <div>
        <Part key={part} part={part} />
      </div>
    </div>
  )
}

function Part({ part }: { part: string }) {
  if (part === 'simulator') return <Simulator />
  if (isOff.value) return <Commands />
  const state = lab.value
  if (state === null) return <h1 class="faint">{t('Waiting for the console…', 'Esperando o console…')}</h1>
  if (part === 'challenge') return <Challenge state={state} />
  if (lessonTexts()[Number(part) - 1] !== undefined) return <Lesson lesson={Number(part)} state={state} />
  return <Breaking servers={state.servers} />
}
