/** Users' text must not hide or reverse the words around it. So every text of the page is escaped, as in a terminal. */
import { type ComponentChildren, options } from 'preact'

const UNSAFE = /[^\P{Cc}\t\n\r]|[\p{Bidi_Control}\p{Zl}\p{Zp}]/gu

const escapeUnit = (c: string): string => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`

function escaped(children: ComponentChildren): ComponentChildren {
  if (typeof children === 'string') return children.replace(UNSAFE, escapeUnit)
  return Array.isArray(children) ? children.map(escaped) : children
}

export function escapeAllTexts(): void {
  const next = options.vnode
  options.vnode = (vnode) => {
    if (vnode.props?.children !== undefined) vnode.props.children = escaped(vnode.props.children)
    next?.(vnode)
  }
}
