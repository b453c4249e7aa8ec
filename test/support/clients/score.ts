/** Measures the score as the browser has drawn it. */
import type { Page } from 'playwright-core'

/** What crosses a label of the score on the screen, or cuts it off, in words. It follows every path. */
export const crossedLabels = (page: Page): Promise<string[]> =>
  page.evaluate(`{
    const svg = document.querySelector('.score .sheet > svg')
    const edge = svg.getBoundingClientRect()
    const labels = [...svg.querySelectorAll('text')].map((text) => [text.textContent, text.getBoundingClientRect()])
    const problems = new Set(labels.length === 0 ? ['the score has no labels'] : [])
    for (const shape of svg.querySelectorAll('path:not(.halo), ellipse')) {
      const toScreen = shape.getScreenCTM()
      const bounds = shape.getBoundingClientRect()
      const near = labels.filter(([, { left, right, top, bottom }]) =>
        left <= bounds.right && right >= bounds.left && top <= bounds.bottom && bottom >= bounds.top)
      for (let along = near.length === 0 ? -1 : shape.getTotalLength(); along >= 0; along -= 2) {
        const { x, y } = shape.getPointAtLength(along).matrixTransform(toScreen)
        for (const [text, box] of near)
          if (x > box.left && x < box.right && y > box.top && y < box.bottom)
            problems.add(text + ' is crossed by ' + shape.outerHTML)
      }
    }
    for (const [index, [text, box]] of labels.entries()) {
      if (box.left < edge.left - 1 || box.right > edge.right + 1 || box.top < edge.top - 1 || box.bottom > edge.bottom)
        problems.add(text + ' is cut off')
      for (const [other, { left, right, top, bottom }] of labels.slice(0, index))
        if (left < box.right && box.left < right && top + 1 < box.bottom && box.top + 1 < bottom)
          problems.add(text + ' overlaps ' + other)
    }
    [...problems]
  }`)

/** Whether the mark and its texts are on the screen without scrolling sideways. */
export const isMarkInView = (page: Page): Promise<boolean> =>
  page.evaluate(`{
    const sheet = document.querySelector('.score .sheet').getBoundingClientRect()
    const parts = [...document.querySelectorAll('.mark path, .mark text')].map((part) => part.getBoundingClientRect())
    parts.length > 1 && parts.every(({ left, right }) => left >= sheet.left - 1 && right <= sheet.right + 1)
  }`)
