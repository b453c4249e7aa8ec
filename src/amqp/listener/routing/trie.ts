/**
 * A radix trie from paths to destinations. A path is a list of segments without dots. Nodes exist only where paths end
 * or part, so a path costs its text and at most two nodes, however many segments it has.
 */

/** An exchange has one such object for each destination. `bindings` counts those that lead there. */
export type Destination = { to: 'queue' | 'exchange'; name: string; bindings: number }

/** One message in one exchange. It is over when all `most` destinations are found. */
export type Search = { found: Set<Destination>; most: number; steps: number }

/** Reads a path from left to right, and says whether it matches. */
export type Automaton<State> = {
  /** No path with any other segment matches. */
  alphabet: ReadonlySet<string> | ReadonlyMap<string, unknown>
  start: State
  /** @returns null if no path that begins so matches */
  next(state: State, segment: string): State | null
  accepts(state: State): boolean
}

type Node = {
  /** The first `end` characters are the node's path, with a dot after each segment. Nodes share these texts. */
  text: string
  end: number
  /** By their first segments. */
  children: Map<string, Node> | null
  /** How often the path was added for each. */
  destinations: Map<Destination, number> | null
  /** If it is set, no path through this node leads anywhere else. */
  sole: Destination | null
}

const nodeOf = (text: string, end: number, sole: Destination | null): Node => ({
  text,
  end,
  children: null,
  destinations: null,
  sole,
})
const textOf = (path: readonly string[]): string => [...path, ''].join('.')
const segmentAt = (text: string, at: number): string => text.slice(at, text.indexOf('.', at))
const sizeOf = ({ children }: Node): number =>
  [...(children?.values() ?? [])].reduce((sum, one) => sum + sizeOf(one), 1)

export class Trie {
  readonly #root = nodeOf('', 0, null)

  get isEmpty(): boolean {
    return this.#root.children === null && this.#root.destinations === null
  }

  /** Without the root. */
  countNodes(): number {
    return sizeOf(this.#root) - 1
  }

  add(path: readonly string[], destination: Destination): void {
    const text = textOf(path)
    let node = this.#root
    while (node.end < text.length) {
      const segment = segmentAt(text, node.end)
      const known = node.children?.get(segment)
      const child = known === undefined ? nodeOf(text, text.length, destination) : split(known, text, node.end)
      if (child.sole !== destination) child.sole = null
      node.children = (node.children ?? new Map<string, Node>()).set(segment, child)
      node = child
    }
    node.destinations ??= new Map()
    node.destinations.set(destination, (node.destinations.get(destination) ?? 0) + 1)
  }

  /** Undoes one `add`. */
  remove(path: readonly string[], destination: Destination): void {
    removeBelow(this.#root, textOf(path), destination)
  }

  /** Visits each node at most once, and only if the path to its parent matches so far. */
  search<State>({ alphabet, start, next, accepts }: Automaton<State>, search: Search): void {
    const { found, most } = search
    const isSpent = ({ sole }: Node): boolean => found.size === most || (sole !== null && found.has(sole))
    const visit = (node: Node, from: number, before: State): void => {
      const { text, end, children, destinations } = node
      let state: State | null = before
      for (let at = from; at < end;) {
        const segment = segmentAt(text, at)
        search.steps++
        state = next(state, segment)
        if (state === null) return
        at += segment.length + 1
      }
      if (destinations !== null && accepts(state)) collect(destinations.keys(), search)
      if (children === null) return
      for (const segment of (children.size < alphabet.size ? children : alphabet).keys()) {
        if (isSpent(node)) return
        search.steps++
        const child = children.get(segment)
        if (child !== undefined && !isSpent(child)) visit(child, end, state)
      }
    }
    visit(this.#root, 0, start)
  }
}

export function collect(destinations: Iterable<Destination>, search: Search): void {
  for (const destination of destinations) {
    search.found.add(destination)
    search.steps++
  }
}

/** @returns the node if `text` passes through it, or else a new parent at the place where they part */
function split(node: Node, text: string, from: number): Node {
  let same = from
  while (same < node.end && node.text[same] === text[same]) same++
  if (same === node.end) return node
  const parent = nodeOf(text, text.lastIndexOf('.', same - 1) + 1, node.sole)
  parent.children = new Map([[segmentAt(node.text, parent.end), node]])
  return parent
}

function removeBelow(node: Node, text: string, destination: Destination): void {
  if (node.end === text.length) {
    if (countDown(node.destinations!, destination)) node.destinations = null
    return
  }
  const [children, segment] = [node.children!, segmentAt(text, node.end)]
  const child = children.get(segment)!
  removeBelow(child, text, destination)
  if (child.destinations !== null) return
  if (child.children === null) children.delete(segment)
  else if (child.children.size === 1) children.set(segment, child.children.values().next().value!)
  if (children.size === 0) node.children = null
}

/** @returns whether nothing is left */
export function countDown(counts: Map<Destination, number>, destination: Destination): boolean {
  const left = counts.get(destination)! - 1
  if (left === 0) counts.delete(destination)
  else counts.set(destination, left)
  return counts.size === 0
}
