/**
 * Stores millions of names and texts with little memory, for a server that runs for years.
 *
 * Problem: a Map of a million names takes 80 MB and blocks the server for a second when it grows, and the garbage
 * collector visits every entry. Idea: the texts are stored one after another in blocks of bytes, and an open-addressing
 * hash table finds names in them. A name takes 20 to 30 bytes in addition to its text.
 */

const BLOCK_BYTES = 1 << 16
/** The unit of space, bytes. Each text takes whole units, so that a free place fits any text with as many units. */
const UNIT = 8
const unitsOf = (bytes: number): number => Math.ceil(bytes / UNIT)

/** A list of texts. They can be changed but not removed. None may be larger than a block. */
export class Texts {
  readonly #blocks: Buffer[] = []
  /** The beginning of each text, in units, and its length in bytes. */
  #starts = new Uint32Array(64)
  #lengths = new Uint32Array(64)
  #size = 0
  /** The beginning of the unused space, in units. */
  #end = 0
  /** The free places, by their size in units. */
  readonly #left = new Map<number, number[]>()

  get size(): number {
    return this.#size
  }

  at(index: number): string {
    const start = this.#starts[index]! * UNIT
    const from = start % BLOCK_BYTES
    return this.#blocks[Math.floor(start / BLOCK_BYTES)]!.toString('utf8', from, from + this.#lengths[index]!)
  }

  /** The length of a text in UTF-8. */
  bytes(index: number): number {
    return this.#lengths[index]!
  }

  /** Changes a text, or adds one. @param index the index of an existing text, or the next free index */
  set(index: number, text: string): void {
    if (index === this.#starts.length) {
      this.#starts = extended(this.#starts)
      this.#lengths = extended(this.#lengths)
    }
    const length = Buffer.byteLength(text)
    const units = unitsOf(length)
    const before = index < this.#size ? unitsOf(this.#lengths[index]!) : null
    if (before !== units) {
      if (before !== null) this.#leave(before, this.#starts[index]!)
      this.#starts[index] = this.#left.get(units)?.pop() ?? this.#newPlace(units)
    }
    this.#lengths[index] = length
    if (index === this.#size) this.#size++
    const start = this.#starts[index]! * UNIT
    this.#blocks[Math.floor(start / BLOCK_BYTES)]!.write(text, start % BLOCK_BYTES)
  }

  push(text: string): void {
    this.set(this.#size, text)
  }

  /** Makes this empty list a copy of another one without the text at an index. */
  copyWithout(from: Texts, index: number): void {
    for (const block of from.#blocks) this.#blocks.push(Buffer.from(block))
    for (const [units, places] of from.#left) this.#left.set(units, [...places])
    this.#starts = from.#starts.slice().copyWithin(index, index + 1)
    this.#lengths = from.#lengths.slice().copyWithin(index, index + 1)
    this.#size = from.#size - 1
    this.#end = from.#end
    this.#leave(unitsOf(from.#lengths[index]!), from.#starts[index]!)
  }

  /** All entries, to compare states. */
  toJSON(): string[] {
    return Array.from({ length: this.#size }, (_, index) => this.at(index))
  }

  #leave(units: number, start: number): void {
    const places = this.#left.get(units)
    if (places === undefined) this.#left.set(units, [start])
    else places.push(start)
  }

  #newPlace(units: number): number {
    const room = BLOCK_BYTES / UNIT
    // No text crosses the end of a block.
    if ((this.#end % room) + units > room) this.#end = Math.ceil(this.#end / room) * room
    const start = this.#end
    this.#blocks[Math.floor(start / room)] ??= Buffer.allocUnsafeSlow(BLOCK_BYTES)
    this.#end += units
    return start
  }
}

/** A random value that only this process knows, so that nobody can choose names with equal hashes. */
const SALT = Math.floor(Math.random() * 2 ** 32)

function hashOf(name: string): number {
  let hash = SALT
  for (let i = 0; i < name.length; i++) {
    hash = Math.imul(hash ^ name.charCodeAt(i), 2654435761)
    hash ^= hash >>> 15
  }
  return hash >>> 0
}

/** An entry holds a name's index + 1; 0 marks an empty entry. At least half of the entries are empty. */
type Table = { places: Uint32Array; used: number }

/**
 * The number of hash tables. There are many small ones instead of a large one, so that growing one never takes long.
 */
const TABLES = 64

/** A set of names in the order in which they were added. It only grows, and its readers rely on that. */
export class Names {
  readonly #names = new Texts()
  #hashes = new Uint32Array(64)
  readonly #tables = Array.from({ length: TABLES }, (): Table => ({ places: new Uint32Array(8), used: 0 }))

  get size(): number {
    return this.#names.size
  }

  has(name: string): boolean {
    return this.indexOf(name) !== -1
  }

  /** The index of a name; -1 if it is not in the set. */
  indexOf(name: string): number {
    const hash = hashOf(name)
    const { places } = this.#tableOf(hash)
    return places[this.#find(places, name, hash)]! - 1
  }

  /** Adds a name if it is new. @returns its index */
  add(name: string): number {
    const hash = hashOf(name)
    const table = this.#tableOf(hash)
    const place = this.#find(table.places, name, hash)
    const known = table.places[place]! - 1
    return known === -1 ? this.#enter(name, hash, table, place) : known
  }

  /** Adds a name of a snapshot, which is known to be new. */
  push(name: string): void {
    const hash = hashOf(name)
    const table = this.#tableOf(hash)
    this.#enter(name, hash, table, emptyPlace(table.places, hash))
  }

  /** A new set without a name, or this one if it lacks the name. No text is decoded, so this is fast. */
  without(name: string): Names {
    return this.has(name) ? new Names().copyWithout(this, name) : this
  }

  protected copyWithout(from: Names, name: string): this {
    const index = from.indexOf(name)
    this.#names.copyWithout(from.#names, index)
    this.#hashes = from.#hashes.slice().copyWithin(index, index + 1)
    for (const [at, { places }] of from.#tables.entries()) this.#tables[at]!.places = new Uint32Array(places.length)
    for (let at = 0; at < this.size; at++) {
      const table = this.#tableOf(this.#hashes[at]!)
      table.places[emptyPlace(table.places, this.#hashes[at]!)] = at + 1
      table.used++
    }
    return this
  }

  #enter(name: string, hash: number, table: Table, place: number): number {
    const index = this.size
    if (index === this.#hashes.length) this.#hashes = extended(this.#hashes)
    this.#names.set(index, name)
    this.#hashes[index] = hash
    table.places[place] = index + 1
    if (++table.used * 2 > table.places.length) this.#grow(table)
    return index
  }

  /** The name at an index. */
  at(index: number): string {
    return this.#names.at(index)
  }

  /** The length of a name in UTF-8. */
  bytes(index: number): number {
    return this.#names.bytes(index)
  }

  /** All entries, to compare states. */
  toJSON(): string[] {
    return this.#names.toJSON()
  }

  #tableOf(hash: number): Table {
    return this.#tables[hash % TABLES]!
  }

  /** Finds the entry of a name, or the empty entry where it belongs. */
  #find(places: Uint32Array, name: string, hash: number): number {
    for (let place = firstPlace(places, hash); ; place = (place + 1) % places.length) {
      const index = places[place]! - 1
      if (index === -1 || (this.#hashes[index] === hash && this.at(index) === name)) return place
    }
  }

  #grow(table: Table): void {
    const places = new Uint32Array(table.places.length * 2)
    for (const one of table.places) if (one !== 0) places[emptyPlace(places, this.#hashes[one - 1]!)] = one
    table.places = places
  }
}

const firstPlace = (places: Uint32Array, hash: number): number => Math.floor(hash / TABLES) % places.length

function emptyPlace(places: Uint32Array, hash: number): number {
  let place = firstPlace(places, hash)
  while (places[place] !== 0) place = (place + 1) % places.length
  return place
}

/** A copy with twice the length. */
function extended(array: Uint32Array): Uint32Array<ArrayBuffer> {
  const more = new Uint32Array(array.length * 2)
  more.set(array)
  return more
}
