/** Measures the texts of a score in the type in which the browser draws them. */
import { signal } from '@preact/signals'
import { number, t } from '../words.ts'
import type { Look, Typesetter } from './engraving.ts'

/** The texts get their type from here and not from a style sheet, so that they are drawn as they were measured. */
export const fontOf = (look: Look): string =>
  `${look === 'bar' ? '700' : 'italic'} 13.5px "Source Serif", Georgia, serif`

/** Changes when a font has arrived, and all texts must be measured again. */
export const fontsLoaded = signal(0)
document.fonts.addEventListener('loadingdone', () => fontsLoaded.value++)

const ruler = document.createElement('canvas').getContext('2d')!

export const typesetterOf = (isOneEvent: boolean): Typesetter => ({
  widthOf(text, look) {
    ruler.font = fontOf(look)
    return ruler.measureText(text).width
  },
  barText: (position) => `${isOneEvent ? t('position ', 'posição ') : ''}${number(position)}`,
})
