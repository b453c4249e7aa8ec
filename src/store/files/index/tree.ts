/**
 * The search tree that indexes a log file from its beginning, without a gap. Its smallest units are "stretches" of
 * about 64 KiB of lines, and each node knows in which of its children a key (a hash of an indexed value) occurs. It
 * finds the byte ranges that may match a query, and the place of a position's line. New lines go into leaves in
 * memory, and full leaves are stored. As soon as 32 stored nodes have the same level, they get a parent, so only a few
 * nodes have none; those are the roots.
 *
 * So a leaf covers 32 stretches (2 MiB), its parent 64 MiB, and so on. A file of 133 MiB has four roots, two of 64 MiB
 * and two of 2 MiB, followed by a leaf in memory with the last 1 MiB. A `Branch` describes a stored node, a `Leaf` is
 * still in memory, and `records` is the file in which the nodes are stored.
 *
 * A "seal" is a position after which the file may be split. A leaf ends there, and the later ones stay in memory. So
 * the tree can be split too, and no stored node tells of a later line.
 */
import { lastPosition, NEWLINE, offsetIn } from '../../../core/records/lines.ts'
import type { LineTable, Range, Readable } from '../lines.ts'
import type { Extents } from './extents.ts'
import { type IndexedFields, keyOfGroup, keyOfJob, keyOfRest, type WantedKeys } from './keys.ts'
import { Leaf, MAX_LISTED_KEYS } from './leaf.ts'
import {
  type Branch,
  cachedChildren,
  type IndexedRange,
  isBranch,
  type Node,
  readExtents,
  readNode,
  type Shape,
  writeNode,
  writeParent,
} from './nodes.ts'
import { Records } from './records.ts'

/** When the leaves that wait for the disk take this much memory, the tree takes no more lines. */
const MAX_WAITING_BYTES = 2 << 20

export class Tree {
  readonly records: Records
  readonly #keys: IndexedFields
  readonly #shape: Shape
  #roots: Branch[] = []
  readonly #leaves: Leaf[] = []
  /** In rising order. */
  #seals: number[] = []
  /** Of the stored leaves. Null if there are many keys, or if they are unknown. */
  #fieldKeys: Set<number> | null = new Set()
  #oldestJob = Number.MAX_SAFE_INTEGER
  #storing: Promise<unknown> = Promise.resolve()

  constructor(path: string, keys: IndexedFields, shape: Shape) {
    this.records = new Records(path)
    this.#keys = keys
    this.#shape = shape
  }

  /** How many bytes of the public file are indexed. */
  get end(): number {
    return this.#newest()?.end ?? 0
  }

  /** The positions of the first and the last line that are indexed, or 0. */
  get positions(): { first: number; last: number } {
    return { first: (this.#roots[0] ?? this.#leaves[0])?.first ?? 0, last: this.#newest()?.last ?? 0 }
  }

  /** Whether a leaf is ready to be stored. */
  get hasFullLeaf(): boolean {
    return this.#leaves.length > 0 && this.#isReady(this.#leaves[0]!)
  }

  /** What the stored leaves have: their keys if these are few, and the oldest job that they may name. */
  get contents(): { keys: number[] | null; oldestJob: number } {
    return { keys: this.#fieldKeys && [...this.#fieldKeys].sort((a, b) => a - b), oldestJob: this.#oldestJob }
  }

  /** It has no effect if a later line is indexed already. */
  seal(position: number): void {
    if (this.positions.last <= position) this.#seals.push(position)
  }

  /** Forgets the seals up to a position. */
  unseal(position: number): void {
    this.#seals = this.#seals.filter((seal) => seal > position)
  }

  /**
   * Takes the lines after a seal out of this tree.
   * @returns their tree, for a file that begins with them; null if there is no such seal
   */
  splitAt(position: number, path: string): Tree | null {
    if (!this.#seals.includes(position)) return null
    const moved = this.#leaves.splice(this.#leaves.findLastIndex(({ last }) => last <= position) + 1)
    const later = new Tree(path, this.#keys, this.#shape)
    later.#leaves.push(...moved.map((leaf) => leaf.shiftedBy(moved[0]!.start)))
    later.#seals = this.#seals.filter((seal) => seal > position)
    this.#seals = []
    return later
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
    this.#fieldKeys = null
    this.#oldestJob = 0
  }

  /** Reads what the first query would have to wait for. */
  async warmUp(): Promise<void> {
    for (const root of this.#roots) await (await readNode(this.records, root)).maskOf(0)
  }

  /** Indexes the next whole lines of the file, or as many of them as fit into the memory. */
  add(lines: Buffer): void {
    const indexedUpTo = this.#seals.length > 0 ? this.positions.last : 0
    const seal = this.#seals.find((position) => position >= indexedUpTo && position < lastPosition(lines))
    if (seal === undefined) return void this.#addToLeaves(lines)
    const end = offsetIn(lines, seal)
    if (!this.#addToLeaves(lines.subarray(0, end))) return
    if (this.#leaves.length > 0) this.#leaves.at(-1)!.isClosed = true
    // The first later line shows that the seal has been passed, and the rest may have another one.
    const next = lines.indexOf(NEWLINE, end) + 1
    if (this.#addToLeaves(lines.subarray(end, next)) && next < lines.length) this.add(lines.subarray(next))
  }

  /** @returns whether all lines have fitted */
  #addToLeaves(lines: Buffer): boolean {
    for (let at = 0; at < lines.length; at = this.#leaves.at(-1)!.add(lines, at)) {
      if (this.#leaves.at(-1)?.isFull === false) continue
      if (this.#leaves.reduce((sum, leaf) => sum + leaf.bytesInMemory, 0) >= MAX_WAITING_BYTES) {
        // The leaves after a seal cannot wait any longer.
        this.#seals = []
        return false
      }
      this.#leaves.push(new Leaf(this.#keys, this.#shape, this.end))
    }
    return true
  }

  #isReady(leaf: Leaf): boolean {
    return leaf.isFull && leaf.last <= (this.#seals[0] ?? leaf.last)
  }

  /**
   * Stores the leaves that are ready. On a busy server each write waits for the event loop, so they share one. After a
   * failure, nothing has changed.
   */
  storeLeaves(file: Readable): Promise<void> {
    const stored = this.#storing.then(() => this.#storeLeaves(file))
    this.#storing = stored.catch(() => {})
    return stored
  }

  async #storeLeaves(file: Readable): Promise<void> {
    const { records } = this
    const leaves = this.#leaves.filter((leaf) => this.#isReady(leaf))
    if (leaves.length === 0) return
    const fanOut = this.#shape.children
    // Drops what a failed earlier attempt has appended.
    records.rollBack()
    const sums = await Promise.all(leaves.map(({ end }) => file.checksum?.(end) ?? 0))
    const roots = [...this.#roots]
    for (const [index, leaf] of leaves.entries()) {
      const { start, end, first, last, children } = leaf
      const node = await writeNode(records, this.#shape, children, [leaf.sortedEntries()])
      const extents = await records.append(leaf.extents.bytes)
      roots.push({ start, end, first, last, level: 0, sum: sums[index]!, node, extents })
      // Like a carry in counting: whenever the last `fanOut` roots have the same level, their parent replaces them.
      while (roots.at(-fanOut)?.level === roots.at(-1)!.level)
        roots.push(await writeParent(records, this.#shape, roots.splice(-fanOut)))
    }
    await records.commit(Buffer.from(JSON.stringify(roots)))
    this.#roots = roots
    for (const { fieldKeys, oldestJob } of this.#leaves.splice(0, leaves.length)) {
      const all = this.#fieldKeys && new Set([...this.#fieldKeys, ...fieldKeys])
      this.#fieldKeys = all !== null && all.size <= MAX_LISTED_KEYS ? all : null
      this.#oldestJob = Math.min(this.#oldestJob, oldestJob)
    }
  }

  /** Stores the rest of a file that will not grow. @returns a single root that covers the whole file */
  async finish(file: Readable): Promise<Branch> {
    if (this.#leaves.length > 0) this.#leaves.at(-1)!.isClosed = true
    await this.storeLeaves(file)
    const roots = [...this.#roots]
    while (roots.length > 1)
      roots.push(await writeParent(this.records, this.#shape, roots.splice(-this.#shape.children)))
    return roots[0]!
  }

  /** @throws if the file is missing or damaged */
  async openFinished(root: Branch): Promise<void> {
    await this.records.open()
    this.#roots = [root]
  }

  /** A range in which, or at whose end, the first line after position `n` begins. @throws {IndexDamage} */
  async around(n: number): Promise<Range> {
    if (n >= (this.#newest()?.last ?? 0)) return { start: this.end, end: Number.POSITIVE_INFINITY }
    const leaf = await this.#leafAt(n)
    const stretches = leaf === undefined ? [] : (await this.#open(leaf)).children
    const { start = 0, end = 0 } = stretches[lastFrom(stretches, n)] ?? {}
    return { start, end }
  }

  /** The table of the leaf that has position `n`, if any has; null if `n` is not indexed. @throws {IndexDamage} */
  async tableOf(n: number): Promise<LineTable | null> {
    const leaf = n > (this.#newest()?.last ?? 0) ? undefined : await this.#leafAt(n)
    if (leaf === undefined) return null
    const extents = leaf instanceof Leaf ? leaf.extents : await readExtents(this.records, leaf)
    return { extents, start: leaf.start, last: leaf.last }
  }

  /** The same if that takes only what is in memory, and otherwise null. */
  cachedTableOf(n: number): LineTable | null {
    const part = this.#descend(n, this.#topAt(n))
    if (part === undefined || n > part.last) return null
    const extents = part instanceof Leaf ? part.extents : part.extents && this.records.peek<Extents>(part.extents)
    return extents === undefined ? null : { extents, start: part.start, last: part.last }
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
        const mask = await maskFor(node, wanted)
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

  /** The last leaf that begins at or before a position. */
  async #leafAt(n: number): Promise<Branch | Leaf | undefined> {
    let part = this.#descend(n, this.#topAt(n))
    while (hasNodes(part)) part = this.#descend(n, childAt((await readNode(this.records, part)).children, n))
    return part
  }

  /** Goes down towards that leaf through the nodes that are in memory. @returns it, or the branch that must be read */
  #descend(n: number, part: Branch | Leaf | undefined): Branch | Leaf | undefined {
    const children = hasNodes(part) ? cachedChildren(this.records, part) : undefined
    return children === undefined ? part : this.#descend(n, childAt(children, n))
  }

  #topAt(n: number): Branch | Leaf | undefined {
    const parts = this.#leaves.length > 0 && this.#leaves[0]!.first <= n ? this.#leaves : this.#roots
    return parts[lastFrom(parts, n)]
  }

  #newest(): Branch | Leaf | undefined {
    return this.#leaves.at(-1) ?? this.#roots.at(-1)
  }

  #open(part: Branch | Leaf): Node | Promise<Node> {
    return part instanceof Leaf ? part : readNode(this.records, part)
  }
}

/** The index of the last range that begins at or before a position, or -1. */
function lastFrom(ranges: readonly IndexedRange[], n: number): number {
  let at = ranges.length - 1
  while (at >= 0 && ranges[at]!.first > n) at--
  return at
}

const hasNodes = (part: Branch | Leaf | undefined): part is Branch =>
  part !== undefined && !(part instanceof Leaf) && part.level > 0

const childAt = (children: Node['children'], n: number): Branch => children[lastFrom(children, n)] as Branch

const matchesFile = async ({ end, sum }: Branch, file: Readable): Promise<boolean> =>
  end <= file.length && (await file.checksum!(end)) === sum

/** A bit mask of the children that have all keys of one of the query's alternatives, and may name its job. */
async function maskFor(node: Node, { alternatives, job }: WantedKeys): Promise<number> {
  // -1 has all bits set. A child that names a job has the key of the job's group of 64 neighbours. It also has either
  // the job's own key, or the key that stands for the rest of the group.
  let jobMask = job === null ? -1 : await node.maskOf(keyOfGroup(job))
  if (job !== null && jobMask !== 0) jobMask &= (await node.maskOf(keyOfJob(job))) | (await node.maskOf(keyOfRest(job)))
  let matchingMask = 0
  for (const keys of alternatives) {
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
