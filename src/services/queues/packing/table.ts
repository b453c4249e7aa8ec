/**
 * A sorted set of rows of numbers that takes little memory, so that the queues can keep millions of idle jobs. All rows
 * have the same length, and are ordered by their first value, then by their second, and so on. Lookups take a *prefix*,
 * which is the first values of a row. The rows are kept in compressed pages (page.ts), and are found by binary search.
 *
 * The state file has the pages as they are, and must be equal on all servers. So the sizes at which pages split and
 * merge may change only with a new feature level.
 */

import { firstWhere } from '../../../protocol/search.ts'
import { Page, type Reader, type Row } from './page.ts'

const PAGE_ROWS = 256

/** The place of a row: the index of its page, and its index within that page. */
type Cursor = { index: number; at: number }

/** Negative if the row is before the prefix, 0 if it begins with the prefix, and positive if it is after it. */
function compare(page: Page, at: number, prefix: Row): number {
  for (let column = 0; column < prefix.length; column++) {
    const difference = page.value(at, column) - prefix[column]!
    if (difference !== 0) return difference
  }
  return 0
}

export class Table {
  size = 0
  /** No page is empty. */
  #pages: Page[] = []

  get first(): Row | undefined {
    return this.#pages[0]?.row(0)
  }

  /** The length of the rows, or 0 if the table is empty. */
  get columns(): number {
    return this.#pages[0]?.columns ?? 0
  }

  get bytes(): number {
    return this.#pages.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The first row with this prefix. */
  find(prefix: Row): Row | undefined {
    const cursor = this.#seek(prefix)
    return this.#isAt(cursor, prefix) ? this.#pages[cursor.index]!.row(cursor.at) : undefined
  }

  /** All rows with this prefix. */
  rows(prefix: Row): Row[] {
    const rows: Row[] = []
    for (let cursor = this.#seek(prefix); this.#isAt(cursor, prefix);) {
      const page = this.#pages[cursor.index]!
      rows.push(page.row(cursor.at))
      if (++cursor.at === page.size) cursor = { index: cursor.index + 1, at: 0 }
    }
    return rows
  }

  /** The first row that is not before the prefix. */
  from(prefix: Row): Row | undefined {
    const { index, at } = this.#seek(prefix)
    return this.#pages[index]?.row(at)
  }

  /** The last row that is before the prefix. */
  lastBefore(prefix: Row): Row | undefined {
    const { index, at } = this.#seek(prefix)
    const page = this.#pages[at > 0 ? index : index - 1]
    return page?.row((at || page.size) - 1)
  }

  /** The number of rows from one prefix on, and before another. */
  count(from: Row, before: Row): number {
    const start = this.#seek(from)
    const end = this.#seek(before)
    let count = end.at - start.at
    for (let { index } = start; index < end.index; index++) count += this.#pages[index]!.size
    return count
  }

  /** One column of the rows that `count` counts. This is much quicker than reading the rows. */
  values(column: number, from: Row = [], before: Row = [Number.POSITIVE_INFINITY]): Float64Array {
    const values = new Float64Array(this.count(from, before))
    let { index, at } = this.#seek(from)
    for (let filled = 0; filled < values.length; index++, at = 0) {
      const page = this.#pages[index]!
      while (at < page.size && filled < values.length) values[filled++] = page.value(at++, column)
    }
    return values
  }

  /** Visits all rows in their pages. It copies nothing, whereas `values` may take many megabytes for each column. */
  visitRows(visit: (page: Page, at: number) => void): void {
    for (const page of this.#pages) for (let at = 0; at < page.size; at++) visit(page, at)
  }

  /** The rows that have at most this value in a column. The table must not change meanwhile. */
  *upTo(column: number, max: number): Generator<Row> {
    for (const page of this.#pages)
      if (page.lowerBound(column) <= max)
        for (let at = 0; at < page.size; at++) if (page.value(at, column) <= max) yield page.row(at)
  }

  /** Appends zeros to all rows, if they have fewer values than this. */
  widen(columns: number): void {
    if (this.columns < columns)
      for (const [index, page] of this.#pages.entries()) this.#pages[index] = page.widened(columns)
  }

  /** Does nothing if the table has the row. */
  add(row: Row): void {
    const pages = this.#pages
    const last = this.#pages.at(-1)
    // Rows mostly arrive in order. Appending starts a new page and splits none, so such pages stay full.
    if (last === undefined || compare(last, last.size - 1, row) < 0) {
      if (last === undefined || last.size === PAGE_ROWS) pages.push(Page.of([row]))
      else pages[pages.length - 1] = last.with(last.size, row)
    } else {
      const { index, at } = this.#seek(row)
      const page = pages[index]!
      if (compare(page, at, row) === 0) return
      if (page.size < PAGE_ROWS) pages[index] = page.with(at, row)
      else {
        const rows = page.rows().toSpliced(at, 0, row)
        pages.splice(index, 1, Page.of(rows.slice(0, PAGE_ROWS / 2)), Page.of(rows.slice(PAGE_ROWS / 2)))
      }
    }
    this.size++
  }

  /** Removes the first row with this prefix, if there is one. */
  delete(prefix: Row): void {
    const cursor = this.#seek(prefix)
    if (!this.#isAt(cursor, prefix)) return
    const { index, at } = cursor
    this.size--
    this.#pages[index]!.remove(at)
    if (this.#pages[index]!.size === 0) this.#pages.splice(index, 1)
    else this.#mergeIfSmall(index)
    if (index > 0) this.#mergeIfSmall(index - 1)
  }

  /** Visits every row, so it is quicker than `delete` only if it removes many. */
  deleteWhere(column: number, test: (value: number) => boolean): void {
    for (const page of this.#pages) page.removeWhere(column, test)
    this.#setPages(this.#pages.filter(({ size }) => size > 0))
  }

  /** The table's part of the state file, which `restore` reads. Later changes of the table do not affect it. */
  encode(): Uint8Array[] {
    const head = Float64Array.of(this.#pages.length, this.columns)
    return [new Uint8Array(head.buffer), ...this.#pages.flatMap((page) => page.encode())]
  }

  restore(reader: Reader): void {
    const length = reader.number()
    const columns = reader.number()
    this.#setPages(Array.from({ length }, () => Page.read(reader, columns)))
  }

  #setPages(pages: Page[]): void {
    this.#pages = pages
    this.size = pages.reduce((sum, { size }) => sum + size, 0)
  }

  /** The place of the first row that is not before the prefix. */
  #seek(prefix: Row): Cursor {
    const pages = this.#pages
    const index = firstWhere(pages.length, (at) => compare(pages[at]!, pages[at]!.size - 1, prefix) >= 0)
    const page = pages[index]
    return { index, at: page === undefined ? 0 : firstWhere(page.size, (at) => compare(page, at, prefix) >= 0) }
  }

  #isAt({ index, at }: Cursor, prefix: Row): boolean {
    return index < this.#pages.length && compare(this.#pages[index]!, at, prefix) === 0
  }

  #mergeIfSmall(index: number): void {
    const page = this.#pages[index]!
    const next = this.#pages[index + 1]
    if (next !== undefined && page.size + next.size <= PAGE_ROWS / 2)
      this.#pages.splice(index, 2, Page.of([...page.rows(), ...next.rows()]))
  }
}
