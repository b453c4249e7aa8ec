/** Users' text must not hide or reverse the words around it. So every text of the page is escaped, as in a terminal. */
import { type ComponentChildren, options } from 'preact'
import { escapeJson, escapeUnit } from '../../protocol/escape.ts'

const CONTROLS = /[^\P{Cc}\t\n\r]/gu

function escaped(children: ComponentChildren): ComponentChildren {
  if (typeof children === 'string') return escapeJson(children.replace(CONTROLS, escapeUnit))
  return Array.isArray(children) ? children.map(escaped) : children
}

export function escapeAllTexts(): void {
  const next = options.vnode
  options.vnode = (vnode) => {
    if (vnode.props?.children !== undefined) vnode.props.children = escaped(vnode.props.children)
    next?.(vnode)
  }
}
