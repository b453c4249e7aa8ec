/** Plays a score in slow motion, and steps through it. */
import type { Signal } from '@preact/signals'
import { useLayoutEffect, useState } from 'preact/hooks'
import { prefersStillness } from '../settings.ts'
import { t } from '../words.ts'

/** The place at which everything has been played. */
export const END = Number.POSITIVE_INFINITY
const SLOW_PIXELS_PER_MS = 0.07
const ENTRANCE_MS = 1800
/** With reduced motion, playing goes from stop to stop at this interval. */
const STEP_MS = 1200

export type PlayerProps = {
  /** The player moves this place; give the same signal to the score. */
  played: Signal<number>
  /** The places at which a step ends, from left to right. */
  stops: readonly number[]
  /** Plays the score once, quickly, when it appears. */
  entrance?: boolean | undefined
  /** Called when somebody presses a button. */
  onUse?: (() => void) | undefined
}

export function Player({ played, stops, entrance, onUse }: PlayerProps) {
  const [pace, setPace] = useState<'entrance' | 'slow' | null>(entrance && !prefersStillness() ? 'entrance' : null)
  const last = stops.at(-1) ?? 0
  const nextStop = (): number => stops.find((stop) => stop > played.value) ?? END

  useLayoutEffect(() => {
    if (pace === null) return
    if (played.value === END) played.value = 0
    const moveTo = (place: number): void => {
      played.value = place > last ? END : place
      if (place > last) setPace(null)
    }
    if (prefersStillness()) {
      const timer = setInterval(() => moveTo(nextStop()), STEP_MS)
      return () => clearInterval(timer)
    }
    const speed = pace === 'slow' ? SLOW_PIXELS_PER_MS : (last + 1) / ENTRANCE_MS
    const [from, began] = [played.value, performance.now()]
    let frame = requestAnimationFrame(function advance() {
      moveTo(from + (performance.now() - began) * speed)
      frame = requestAnimationFrame(advance)
    })
    return () => cancelAnimationFrame(frame)
  }, [pace, last])

  const press = (place: number, next: 'slow' | null): void => {
    played.value = place
    setPace(next)
    onUse?.()
  }
  return (
    <div class="row">
      <button
        type="button"
        aria-label={t('Step back', 'Voltar um passo')}
        onClick={() => press(stops.findLast((stop) => stop < played.value) ?? 0, null)}
      >
        ‹
      </button>
      <button
        type="button"
        class="play"
        onClick={() => press(pace === 'entrance' ? 0 : played.value, pace === 'slow' ? null : 'slow')}
      >
        {pace === 'slow' ? t('Pause', 'Pausar') : t('Play slowly', 'Tocar devagar')}
      </button>
      <button
        type="button"
        aria-label={t('Step forward', 'Avançar um passo')}
        onClick={() => press(played.value === END ? (stops[0] ?? 0) : nextStop(), null)}
      >
        ›
      </button>
    </div>
  )
}
