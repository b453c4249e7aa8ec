/** A lesson in three steps: the scene, the learner's prediction, and what really happened. */
import { effect } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { ChallengeState, LabState, LessonState, Observation } from '../../../protocol/console/lab.ts'
import type { FaultKind } from '../../../protocol/faults.ts'
import { Question } from '../queues/actions.tsx'
import { linkTo } from '../route.ts'
import { type Arrow, ownTime } from '../score/notes.ts'
import { Story } from '../score/story.tsx'
import { remembered } from '../settings.ts'
import { duration, number, serversNamed, t } from '../words.ts'
import { describeFault, faultTexts, hiddenKinds } from './faults.tsx'
import { type LessonText, lessonTexts } from './lesson-texts.ts'
import { Observed } from './observations.tsx'
import { lab, order } from './state.ts'

/** The numbers of the lessons that were predicted correctly, separated by spaces. */
const passed = remembered('lessons', '')
export const isPassed = (lesson: number): boolean => passed.value.split(' ').includes(String(lesson))
const isRight = ({ phase, prediction, outcome }: LessonState): boolean => phase === 'graded' && prediction === outcome

/** All pages see a lesson, but it counts only in the browser that has made the prediction: its number and choice. */
const predictedHere = remembered('prediction', '')

effect(() => {
  const run = lab.value?.lesson
  if (run?.phase !== 'graded' || predictedHere.peek() !== `${run.number} ${run.prediction}`) return
  predictedHere.value = ''
  if (isRight(run) && !isPassed(run.number)) passed.value += ` ${run.number}`
})

const isUnderWay = (challenge: ChallengeState | null): boolean =>
  challenge !== null && challenge.phase !== 'judged' && challenge.phase !== 'failed'

const endChallenge = () => ({
  label: t('End the challenge', 'Encerrar o desafio'),
  question: {
    title: t('A challenge is running', 'Há um desafio em andamento'),
    text: t(
      'A lesson needs the cluster for itself. If you begin it, the challenge ends without a verdict.',
      'Uma lição precisa do cluster só para ela. Se você a começar, o desafio termina sem veredito.',
    ),
  },
})

export function Lesson({ lesson, state }: { lesson: number; state: LabState }) {
  const texts = lessonTexts()
  const text = texts[lesson - 1]!
  const run = state.lesson?.number === lesson ? state.lesson : null
  const isAsked = run !== null && run.choices.length > 0
  const isOver = run?.phase === 'graded' || run?.phase === 'failed'
  const [isAskingToEnd, setAskingToEnd] = useState(false)
  const begin = (): void => void order('lesson', { number: lesson })
  const start = (): void => (isUnderWay(state.challenge) ? setAskingToEnd(true) : begin())
  const score = run && [...run.before, ...run.after].find((what) => what.type === 'score')
  return (
    <div class={`lesson ${text.choices === null && !isOver ? 'unsolved' : ''}`}>
      <p class="faint">{t(`Lesson ${lesson} of ${texts.length}`, `Lição ${lesson} de ${texts.length}`)}</p>
      <h1>{text.title}</h1>
      {isAskingToEnd && <Question action={endChallenge()} onYes={begin} onClose={() => setAskingToEnd(false)} />}
      <ol class="lesson-steps">
        <Step title={t('The scene', 'A cena')} isReached isCurrent={run?.phase === 'preparing'}>
          <p>{text.scene}</p>
          {run === null ? (
            <button type="button" class="primary" onClick={start}>
              {text.start}
            </button>
          ) : (
            <Observations all={run.before} isGrowing={run.phase === 'preparing'} />
          )}
          {isAsked && text.hint && <p>{text.hint}</p>}
        </Step>
        <Step title={t('Your prediction', 'O seu palpite')} isReached={isAsked} isCurrent={run?.phase === 'asking'}>
          {run && <Prediction run={run} text={text} servers={state.servers} />}
        </Step>
        <Step
          title={t('What really happens', 'O que acontece de verdade')}
          isReached={Boolean(run?.prediction)}
          isCurrent={run?.phase === 'running'}
        >
          {run && <Observations all={run.after} isGrowing={run.phase === 'running'} />}
        </Step>
      </ol>
      {isOver && <Grade run={run} text={text} />}
      {/* A score shows the result, so it comes last. Only the detective gets it as a clue. */}
      {score && (run.phase === 'graded' || (isAsked && text.choices === null)) && (
        <LessonScore key={score.n} {...score} isOfScene={text.choices !== null && run.before.includes(score)} />
      )}
      {isOver && (
        <div class="row lesson-end">
          <a href={lesson < texts.length ? linkTo('lab', lesson + 1) : linkTo('lab', 'challenge')}>
            {t('Next', 'A seguir')}: {texts[lesson]?.title ?? t('the challenge', 'o desafio')}
          </a>
          <button type="button" onClick={start}>
            {t('Try again', 'Tentar de novo')}
          </button>
        </div>
      )}
    </div>
  )
}

/** The button that was pressed goes away, so the focus moves to what has appeared in its place. */
function useFocus<Element extends HTMLElement>(isWanted: boolean) {
  const element = useRef<Element>(null)
  useLayoutEffect(() => {
    if (isWanted) element.current?.focus()
  }, [isWanted])
  return element
}

type StepProps = { title: string; isReached: boolean; isCurrent: boolean; children: ComponentChildren }

function Step({ title, isReached, isCurrent, children }: StepProps) {
  return (
    <li class={isReached ? 'reached' : 'faint'}>
      <h2 ref={useFocus<HTMLHeadingElement>(isCurrent)} tabIndex={-1}>
        {title}
      </h2>
      {isReached && children}
    </li>
  )
}

function Observations({ all, isGrowing }: { all: Observation[]; isGrowing: boolean }) {
  return (
    <div class="observations" role="log">
      {all.map((what, index) => (
        <Observed key={index} what={what} />
      ))}
      {isGrowing && <p class="event faint">{t('The cluster is at work…', 'O cluster está trabalhando…')}</p>}
    </div>
  )
}

/** A prediction has one answer from each group, separated by spaces. */
function Prediction({ run, text, servers }: { run: LessonState; text: LessonText; servers: number[] }) {
  const [picked, setPicked] = useState<Record<number, string>>({})
  const answers = run.prediction?.split(' ') ?? picked
  const groups: [value: string, label: string][][] = text.choices
    ? [Object.entries(text.choices)]
    : [
        hiddenKinds().map((kind) => [kind, faultTexts()[kind].state]),
        servers.map((server) => [String(server), serversNamed(server)]),
      ]
  const choice = Object.values(answers).join(' ')
  const submit = (event: Event): void => {
    event.preventDefault()
    predictedHere.value = `${run.number} ${choice}`
    void order('prediction', { choice })
  }
  return (
    <form onSubmit={submit}>
      <fieldset class="choices" disabled={run.phase !== 'asking'}>
        <legend>{text.question}</legend>
        {groups.map((group, index) => (
          <div key={index} class={text.choices ? 'stacked' : 'row'}>
            {group.map(([value, label]) => (
              <label key={value} class="card">
                <input
                  type="radio"
                  name={`answer-${index}`}
                  value={value}
                  checked={answers[index] === value}
                  onChange={() => setPicked({ ...picked, [index]: value })}
                />
                {label}
              </label>
            ))}
          </div>
        ))}
      </fieldset>
      {run.phase === 'asking' && (
        <button type="submit" class="primary" disabled={!run.choices.includes(choice)}>
          {t('Find out', 'Descobrir')}
        </button>
      )}
    </form>
  )
}

function describeOutcome({ choices }: LessonText, outcome: string): string {
  if (choices !== null)
    return (
      choices[outcome] ??
      t('None of these. You may have found a bug', 'Nenhuma das opções. Talvez você tenha achado um bug')
    )
  const [kind, server] = outcome.split(' ')
  return describeFault(kind as FaultKind, [Number(server)], 0)
}

function Grade({ run, text }: { run: LessonState; text: LessonText }) {
  return (
    <div class={`grade card ${isRight(run) ? 'good' : 'warn'}`} ref={useFocus<HTMLDivElement>(true)} tabIndex={-1}>
      {run.outcome === null ? (
        <>
          <h2>{t('The experiment did not finish', 'O experimento não terminou')}</h2>
          <p lang="en">{run.failure}</p>
        </>
      ) : (
        <>
          <h2>{isRight(run) ? t('You were right', 'Você acertou') : t('It went differently', 'Foi diferente')}</h2>
          <p>
            {text.question} <b>{describeOutcome(text, run.outcome)}.</b>
          </p>
          <p>{text.why}</p>
          {!isRight(run) && (
            <p>
              {t(
                'A correct prediction ticks this lesson off. You can try again, or go on.',
                'Um palpite certo marca esta lição como feita. Você pode tentar de novo ou seguir adiante.',
              )}
            </p>
          )}
        </>
      )}
    </div>
  )
}

function LessonScore({ n, byClocks, isOfScene }: { n: number; byClocks: boolean; isOfScene: boolean }) {
  const [picked, setPicked] = useState<Arrow | null>(null)
  return (
    <div class="lesson-score">
      <p class="lead">
        {isOfScene
          ? t(
              'This is the path of a message from the scene, before the experiment. ',
              'Este é o caminho de uma mensagem da cena, antes do experimento. ',
            )
          : t('This is the path of one of these messages. ', 'Este é o caminho de uma dessas mensagens. ')}
        {t(
          'Each line is a program, each arrow goes from a sender to a receiver, and time runs to the right. The console speaks for Ana and Bento, and the broker hands each request to a server.',
          'Cada linha é um programa, cada seta vai de quem envia a quem recebe, e o tempo corre para a direita. O console fala por Ana e Bento, e o broker entrega cada pedido a um servidor.',
        )}
      </p>
      {byClocks && <ArrowTask picked={picked} />}
      <Story position={n} byClocks={byClocks} picked={picked} onPick={byClocks ? setPicked : undefined} />
    </div>
  )
}

function ArrowTask({ picked }: { picked: Arrow | null }) {
  const say = (look: string, text: string) => (
    <p class={`notice ${look}`} role="status">
      {text}
    </p>
  )
  if (picked === null)
    return say(
      'ask',
      t(
        'One more task. This picture is drawn by the machines’ own clocks, and the small numbers are their counters. They count every arrow too, so stamps skip numbers. Find an arrow that arrives before it leaves, and click it.',
        'Mais uma tarefa. Este desenho segue o relógio de cada máquina, e os números pequenos são os contadores. Eles também contam cada seta, por isso os carimbos pulam números. Ache uma seta que chega antes de sair e clique nela.',
      ),
    )
  const earlyMs = ownTime(picked.from) - ownTime(picked.to)
  if (earlyMs <= 0)
    return say(
      'warn',
      t(
        'That one runs forwards. Look for a dashed arrow that points to the left.',
        'Essa anda para a frente. Procure uma seta tracejada que aponte para a esquerda.',
      ),
    )
  const [early, sent, received] = [duration(earlyMs), number(picked.from.clock), number(picked.to.clock)]
  return say(
    'good',
    t(
      `Found it: heard ${early} before it was said. The counters did not go back: ${sent} at the sender, ${received} at the receiver.`,
      `Achou: ouvida ${early} antes de ser dita. Os contadores não recuaram: ${sent} em quem enviou, ${received} em quem recebeu.`,
    ),
  )
}
