/**
 * The search tree that indexes a log file from its beginning, without a gap. Its smallest units are "stretches" of
 * about 64 KiB of lines, and each node knows in which of its children a key (a hash of an indexed value) occurs. It
 * finds the byte ranges that may match a query, and the range that contains a position. New lines go into leaves in
 * memory, and full leaves are stored. As soon as 32 stored nodes have the same level, they get a parent, so only a few
 * nodes have none; those are the roots.
 *
 * So a leaf covers 32 stretches (2 MiB), its parent 64 MiB, and so on. A file of 133 MiB has four roots, two of 64 MiB
 * and two of 2 MiB, followed by a leaf in memory with the last 1 MiB. A `Branch` describes a stored node, a `Leaf` is
 * still in memory, and `records` is the file in which the nodes are stored.
 */
import type { Range, Readable, Stretch } from '../lines.ts'
import { type IndexedFields, type KeySink, keyOfGroup, keyOfJob, keyOfRest, type WantedKeys } from './keys.ts'
import { Leaf } from './leaf.ts'
import {
  type Branch,
  type IndexedRange,
  isBranch,
  type Node,
  readNode,
  type Shape,
  writeNode,
  writeParent,
} from './nodes.ts'
import { Records } from './records.ts'

/** When this many leaves wait for the disk, the tree takes no more lines. */
const MAX_LEAVES = 4

export class Tree {
  readonly records: Records
  readonly #keys: IndexedFields
  readonly #shape: Shape
  #roots: Branch[] = []
  readonly #leaves: Leaf[] = []
  readonly #observer: KeySink | undefined

  constructor(path: string, keys: IndexedFields, shape: Shape, observer?: KeySink) {
    this.#observer = observer
    this.records = new Records(path)
    this.#keys = keys
    this.#shape = shape
  }

  /** How many bytes of the public file are indexed. */
  get end(): number {
    return this.#newest()?.end ?? 0
  }

  get hasFullLeaf(): boolean {
    return this.#leaves[0]?.isFull ?? false
  }

  /**
   * Takes over as much of the stored index as was made from the bytes that the file has now.
   * @throws if there is no such index, or if it cannot be read
   */
  async load(file: Readable): Promise<void> {
    const roots: Branch[] = []
    let branches: readonly IndexedRange[] = JSON.parse((await this.records.open()).toString())
    for (;;) {
      // A branch's checksum covers the file from byte 0, so if one branch matches, all earlier ones match too.
      const stored = branches.filter(isBranch)
      let matchingCount = stored.length
      while (matchingCount > 0 && !(await matchesFile(stored[matchingCount - 1]!, file))) matchingCount--
      roots.push(...stored.slice(0, matchingCount))
      if (matchingCount === stored.length) break
      // The first branch that does not match may still begin with children that do.
      branches = (await readNode(this.records, stored[matchingCount]!)).children
    }
    if (roots.length === 0) throw new Error('it was made from other lines')
    this.#roots = roots
  }

  /** Reads what the first query would have to wait for. */
  async warmUp(): Promise<void> {
    for (const root of this.#roots) await (await readNode(this.records, root)).maskOf(0)
  }

  /** Indexes the next whole lines of the file, or as many of them as fit into `MAX_LEAVES` leaves. */
  add(lines: Buffer): void {
    for (let at = 0; at < lines.length; at = this.#leaves.at(-1)!.add(lines, at)) {
      if (this.#leaves.at(-1)?.isFull === false) continue
      if (this.#leaves.length === MAX_LEAVES) return
      this.#leaves.push(new Leaf(this.#keys, this.#shape, this.end, this.#observer))
    }
  }

  /** Stores the oldest leaf, which must be full or the last. After a failure, nothing has changed. */
  async storeLeaf(file: Readable): Promise<void> {
    const { records } = this
    const leaf = this.#leaves[0]!
    const { start, end, first, last, children } = leaf
    const fanOut = this.#shape.children
    // Drops what a failed earlier attempt has appended.
    records.rollBack()
    const sum = (await file.checksum?.(end)) ?? 0
    const node = await writeNode(records, this.#shape, children, [leaf.sortedEntries()])
    const branch: Branch = { start, end, first, last, level: 0, sum, node, ...(this.#keys.lists && { isFine: true }) }
    const roots = [...this.#roots, branch]
    // Like a carry in counting: whenever the last `fanOut` roots have the same level, their parent replaces them.
    while (roots.at(-fanOut)?.level === roots.at(-1)!.level)
      roots.push(await writeParent(records, this.#shape, roots.splice(-fanOut)))
    await records.commit(Buffer.from(JSON.stringify(roots)))
    this.#roots = roots
    this.#leaves.shift()
  }

  /** Stores the rest of a file that will not grow. @returns a single root that covers the whole file */
  async seal(file: Readable): Promise<Branch> {
    while (this.#leaves.length > 0) await this.storeLeaf(file)
    const roots = this.#roots
    while (roots.length > 1)
      roots.push(await writeParent(this.records, this.#shape, roots.splice(-this.#shape.children)))
    return roots[0]!
  }

  /** @throws if the file is missing or damaged */
  async openSealed(root: Branch): Promise<void> {
    await this.records.open()
    this.#roots = [root]
  }

  /** A range in which, or at whose end, the first line after position `n` begins. @throws {IndexDamage} */
  async around(n: number): Promise<Range> {
    if (n >= (this.#newest()?.last ?? 0)) return { start: this.end, end: Number.POSITIVE_INFINITY }
    const { start = 0, end = 0 } = (await this.#lastStretchFrom(n)) ?? {}
    return { start, end }
  }

  /** The stretch whose positions include `n`; null if it is not indexed. @throws {IndexDamage} */
  async stretchOf(n: number): Promise<Stretch | null> {
    const stretch = await this.#lastStretchFrom(n)
    return stretch !== null && n <= stretch.last ? stretch : null
  }

  /** The first part of a range, or the last, that may have the wanted keys; null if none may. @throws {IndexDamage} */
  async narrow(wanted: WantedKeys, range: Range, isBackwards: boolean): Promise<Range | null> {
    // The end of the file that is not indexed yet may always match. A backward search meets it first.
    const unindexed = overlap(range, { start: this.end, end: range.end })
    if (isBackwards && unindexed !== null) return unindexed
    const search = async (parts: readonly (Branch | Leaf)[]): Promise<Range | null> => {
      for (const part of isBackwards ? parts.toReversed() : parts) {
        if (overlap(part, range) === null) continue
        const node = await this.#open(part)
        const mask = await maskFor(node, wanted, part instanceof Leaf || part.isFine === true)
        if (mask === 0) continue
        const children = node.children.filter((child, index) => (mask >>> index) & 1 && overlap(child, range) !== null)
        // Matching children are either nodes, which are searched in turn, or stretches, which are the answer.
        const found = children.every(isBranch)
          ? await search(children)
          : overlap(adjoiningRange(children, isBackwards), indexed)
        if (found !== null) return found
      }
      return null
    }
    // Lines that are added during the search may be missing from a mask, so the result is clipped to the older lines.
    const indexed = { start: range.start, end: unindexed?.start ?? range.end }
    return (await search([...this.#roots, ...this.#leaves])) ?? unindexed
  }

  /** The last stretch that begins at or before a position. */
  async #lastStretchFrom(n: number): Promise<Stretch | null> {
    const beginsAtOrBefore = ({ first }: IndexedRange): boolean => first <= n
    let part = this.#leaves.findLast(beginsAtOrBefore) ?? this.#roots.findLast(beginsAtOrBefore)
    while (part !== undefined) {
      const { children }: Node = await this.#open(part)
      const at = children.findLastIndex(beginsAtOrBefore)
      const child = children[at]!
      const next = children[at + 1]?.first ?? part.last + 1
      if (!isBranch(child))
        return { start: child.start, end: child.end, first: child.first, last: next - 1, fileStart: 0 }
      part = child
    }
    return null
  }

  #newest(): Branch | Leaf | undefined {
    return this.#leaves.at(-1) ?? this.#roots.at(-1)
  }

  #open(part: Branch | Leaf): Node | Promise<Node> {
    return part instanceof Leaf ? part : readNode(this.records, part)
  }
}

const matchesFile = async ({ end, sum }: Branch, file: Readable): Promise<boolean> =>
  end <= file.length && (await file.checksum!(end)) === sum

/**
 * A bit mask of the children that have all keys of one of the query's alternatives, and may name its job.
 * @param isFine whether the node has the `fine` keys, such as those of single jobs. Old releases did not store them.
 */
async function maskFor(node: Node, { coarse, fine, job }: WantedKeys, isFine: boolean): Promise<number> {
  // -1 has all bits set. A child that names a job has the key of the job's group of 64 neighbours. With fine keys, it
  // also has either the job's own key, or the key that stands for the rest of the group.
  let jobMask = job === null ? -1 : await node.maskOf(keyOfGroup(job))
  if (job !== null && isFine && jobMask !== 0)
    jobMask &= (await node.maskOf(keyOfJob(job))) | (await node.maskOf(keyOfRest(job)))
  let matchingMask = 0
  for (const keys of isFine ? fine : coarse) {
    let alternativeMask = jobMask
    for (const key of keys) if (alternativeMask !== 0) alternativeMask &= await node.maskOf(key)
    matchingMask |= alternativeMask
  }
  return matchingMask
}

/** The first or the last stretch, with those that adjoin it. */
function adjoiningRange(stretches: readonly Range[], isBackwards: boolean): Range {
  const [nearest, ...others] = isBackwards ? stretches.toReversed() : stretches
  let { start, end } = nearest!
  for (const other of others) {
    if (other.start === end) end = other.end
    else if (other.end === start) start = other.start
    else break
  }
  return { start, end }
}

function overlap(a: Range, b: Range): Range | null {
  const start = Math.max(a.start, b.start)
  const end = Math.min(a.end, b.end)
  return start < end ? { start, end } : null
}
