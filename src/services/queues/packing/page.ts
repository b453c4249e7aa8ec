/**
 * One page of a table (table.ts): a short list of rows of numbers, compressed into one buffer. Each column has a
 * *base*, which is its lowest value when the page is built. A row stores only its difference from that base, in as few
 * bytes as the column's largest difference needs, so a column of equal values takes none. A page is rebuilt when a new
 * row does not fit. A snapshot shares the buffer, and the page copies it before its next change.
 *
 * For example, the rows [1000, 7], [1003, 7] and [1200, 7] have the bases 1000 and 7, and take one byte each: 0, 3 and
 * 200. In the methods, `at` is a row's index.
 */

export type Row = readonly number[]

/** Gives the parts of a state file in their order. */
export type Reader = { number(): number; bytes(length: number): Buffer }

/** A column whose differences need more bytes than this, or that has fractions, stores its values as floats. */
const MAX_INTEGER_BYTES = 6
const FLOAT_BYTES = 8
/** How many different values fit into 0 bytes, 1 byte, and so on. */
const VALUES_BY_WIDTH = Array.from({ length: MAX_INTEGER_BYTES + 1 }, (_, width) => 256 ** width)
/** A full buffer grows by this many rows. */
const GROWTH_ROWS = 32

export class Page {
  size: number
  readonly #bases: Row
  /** Where each column begins in a row, and then the length of a row. */
  readonly #starts: Row
  readonly #rowBytes: number
  #bytes: Buffer
  /** Whether a snapshot may still be reading `#bytes`. */
  #isShared = false

  private constructor(size: number, bases: Row, starts: Row, bytes: Buffer) {
    this.size = size
    this.#bases = bases
    this.#starts = starts
    this.#rowBytes = starts.at(-1)!
    this.#bytes = bytes
  }

  static of(rows: readonly Row[]): Page {
    const bases: number[] = []
    const starts = [0]
    for (let column = 0; column < rows[0]!.length; column++) {
      const values = rows.map((row) => row[column]!)
      const min = Math.min(...values)
      const max = Math.max(...values)
      const width = values.every(Number.isSafeInteger) ? VALUES_BY_WIDTH.findIndex((range) => max - min < range) : -1
      bases.push(min)
      starts.push(starts.at(-1)! + (width === -1 ? FLOAT_BYTES : width))
    }
    const page = new Page(rows.length, bases.slice(), starts.slice(), Buffer.alloc(rows.length * starts.at(-1)!))
    for (const [at, row] of rows.entries()) page.#write(at, row)
    return page
  }

  static read(reader: Reader, columns: number): Page {
    const numbers = (length: number): number[] => Array.from({ length }, reader.number)
    const size = reader.number()
    const bases = numbers(columns)
    const starts = numbers(columns + 1)
    return new Page(size, bases, starts, reader.bytes(size * starts.at(-1)!))
  }

  /** The page's part of the state file, which `read` reads. The rows are not copied until the page changes. */
  encode(): Uint8Array[] {
    this.#isShared = true
    const head = new Float64Array([this.size, ...this.#bases, ...this.#starts])
    return [new Uint8Array(head.buffer), this.#bytes.subarray(0, this.size * this.#rowBytes)]
  }

  get columns(): number {
    return this.#bases.length
  }

  get bytes(): number {
    return this.size * this.#rowBytes
  }

  /** No value of the column is lower. */
  lowerBound(column: number): number {
    return this.#bases[column]!
  }

  value(at: number, column: number): number {
    const width = this.#widthOf(column)
    const start = at * this.#rowBytes + this.#starts[column]!
    if (width === FLOAT_BYTES) return this.#bytes.readDoubleLE(start)
    let difference = 0
    for (let byte = width - 1; byte >= 0; byte--) difference = difference * 256 + this.#bytes[start + byte]!
    return this.#bases[column]! + difference
  }

  row(at: number): Row {
    return this.#bases.map((_, column) => this.value(at, column))
  }

  rows(): Row[] {
    return Array.from({ length: this.size }, (_, at) => this.row(at))
  }

  /** A page to replace this one, with further columns of zeros. They take no bytes, so it takes over the buffer. */
  widened(columns: number): Page {
    const zeros = Array.from({ length: columns - this.columns }, () => 0)
    const starts = [...this.#starts, ...zeros.map(() => this.#rowBytes)]
    const page = new Page(this.size, [...this.#bases, ...zeros], starts, this.#bytes)
    page.#isShared = this.#isShared
    return page
  }

  /** Inserts a row. @returns this page, or a new one if the row does not fit its bases and widths */
  with(at: number, row: Row): Page {
    if (!row.every((value, column) => this.#fits(value, column))) return Page.of(this.rows().toSpliced(at, 0, row))
    const length = this.#rowBytes
    if (this.#isShared || this.#bytes.length === this.size * length) this.#resize(this.size + GROWTH_ROWS)
    this.#bytes.copyWithin((at + 1) * length, at * length, this.size++ * length)
    this.#write(at, row)
    return this
  }

  remove(at: number): void {
    const length = this.#rowBytes
    if (this.#isShared || this.#bytes.length > (this.size + 2 * GROWTH_ROWS) * length) this.#resize(this.size)
    this.#bytes.copyWithin(at * length, (at + 1) * length, this.size-- * length)
  }

  removeWhere(column: number, test: (value: number) => boolean): void {
    const length = this.#rowBytes
    if (this.#isShared) this.#resize(this.size)
    let kept = 0
    for (let at = 0; at < this.size; at++) {
      if (test(this.value(at, column))) continue
      if (kept < at) this.#bytes.copyWithin(kept * length, at * length, (at + 1) * length)
      kept++
    }
    if (kept < this.size) this.#resize(kept)
    this.size = kept
  }

  #widthOf(column: number): number {
    return this.#starts[column + 1]! - this.#starts[column]!
  }

  #fits(value: number, column: number): boolean {
    const width = this.#widthOf(column)
    const difference = value - this.#bases[column]!
    return (
      difference >= 0 &&
      (width === FLOAT_BYTES || (Number.isSafeInteger(value) && difference < VALUES_BY_WIDTH[width]!))
    )
  }

  #write(at: number, row: Row): void {
    for (let column = 0; column < row.length; column++) {
      const width = this.#widthOf(column)
      const start = at * this.#rowBytes + this.#starts[column]!
      if (width === FLOAT_BYTES) this.#bytes.writeDoubleLE(row[column]!, start)
      else if (width > 0) this.#bytes.writeUIntLE(row[column]! - this.#bases[column]!, start, width)
    }
  }

  /** Moves the rows into a new buffer with space for this many. */
  #resize(rows: number): void {
    const bytes = Buffer.alloc(rows * this.#rowBytes)
    this.#bytes.copy(bytes)
    this.#bytes = bytes
    this.#isShared = false
  }
}
