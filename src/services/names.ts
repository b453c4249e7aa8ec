/**
 * Stores millions of names and texts with little memory, for the replicated state of a server that runs for years. A
 * Map of a million names takes 80 MB, blocks the server for a second when it grows, and makes the garbage collector
 * visit every entry. So `Texts` stores texts one after another in blocks of bytes, and `Names` adds open-addressing
 * hash tables that find a name's index. A name takes 20 to 30 bytes in addition to its text.
 */

const BLOCK_BYTES = 1 << 16
/** Each text takes whole units of this size, so that a freed place fits any text with the same number of units. */
const UNIT_BYTES = 8
const INITIAL_CAPACITY = 64
const INITIAL_TABLE_SIZE = 8
const unitsOf = (bytes: number): number => Math.ceil(bytes / UNIT_BYTES)

/**
 * A list of texts. They can be changed but not removed. None may be larger than a block. The blocks form one address
 * space, counted in units, and a text's *place* is its run of units. A text of 20 bytes takes 3 units. If it grows to
 * 30 bytes, it moves to a place of 4 units, and its old place is kept for the next text of 3 units.
 */
export class Texts {
  readonly #blocks: Buffer[] = []
  /** The beginning of each text, in units, and its length in bytes. */
  #starts = new Uint32Array(INITIAL_CAPACITY)
  #lengths = new Uint32Array(INITIAL_CAPACITY)
  #size = 0
  /** The beginning of the unused space, in units. */
  #end = 0
  /** The free places, by their size in units. */
  readonly #freePlaces = new Map<number, number[]>()

  get size(): number {
    return this.#size
  }

  at(index: number): string {
    const start = this.#starts[index]! * UNIT_BYTES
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
      this.#starts = doubled(this.#starts)
      this.#lengths = doubled(this.#lengths)
    }
    const length = Buffer.byteLength(text)
    const units = unitsOf(length)
    const oldUnits = index < this.#size ? unitsOf(this.#lengths[index]!) : null
    if (oldUnits !== units) {
      if (oldUnits !== null) this.#release(oldUnits, this.#starts[index]!)
      this.#starts[index] = this.#freePlaces.get(units)?.pop() ?? this.#newPlace(units)
    }
    this.#lengths[index] = length
    if (index === this.#size) this.#size++
    const start = this.#starts[index]! * UNIT_BYTES
    this.#blocks[Math.floor(start / BLOCK_BYTES)]!.write(text, start % BLOCK_BYTES)
  }

  push(text: string): void {
    this.set(this.#size, text)
  }

  /** Fills this empty list with a copy of `from`, without the text at `index`. Later texts move down by one index. */
  copyWithout(from: Texts, index: number): void {
    for (const block of from.#blocks) this.#blocks.push(Buffer.from(block))
    for (const [units, places] of from.#freePlaces) this.#freePlaces.set(units, [...places])
    this.#starts = from.#starts.slice().copyWithin(index, index + 1)
    this.#lengths = from.#lengths.slice().copyWithin(index, index + 1)
    this.#size = from.#size - 1
    this.#end = from.#end
    this.#release(unitsOf(from.#lengths[index]!), from.#starts[index]!)
  }

  /** All entries, to compare states. */
  toJSON(): string[] {
    return Array.from({ length: this.#size }, (_, index) => this.at(index))
  }

  #release(units: number, start: number): void {
    const places = this.#freePlaces.get(units)
    if (places === undefined) this.#freePlaces.set(units, [start])
    else places.push(start)
  }

  #newPlace(units: number): number {
    const unitsPerBlock = BLOCK_BYTES / UNIT_BYTES
    // No text crosses the end of a block.
    if ((this.#end % unitsPerBlock) + units > unitsPerBlock)
      this.#end = Math.ceil(this.#end / unitsPerBlock) * unitsPerBlock
    const start = this.#end
    this.#blocks[Math.floor(start / unitsPerBlock)] ??= Buffer.allocUnsafeSlow(BLOCK_BYTES)
    this.#end += units
    return start
  }
}

/** A random value that only this process knows, so that nobody can choose names with equal hashes. */
const SALT = Math.floor(Math.random() * 2 ** 32)

/** Knuth's constant for multiplicative hashing. */
const HASH_MULTIPLIER = 2654435761

function hashOf(name: string): number {
  let hash = SALT
  for (let i = 0; i < name.length; i++) {
    hash = Math.imul(hash ^ name.charCodeAt(i), HASH_MULTIPLIER)
    hash ^= hash >>> 15
  }
  return hash >>> 0
}

/** An entry contains a name's index + 1; 0 marks an empty entry. At least half of the entries are empty. */
type Table = { places: Uint32Array; used: number }

/**
 * The number of hash tables. There are many small ones instead of a large one, so that growing one never takes long.
 */
const TABLE_COUNT = 64

/**
 * A set of names in the order in which they were added. It only grows, so a snapshot can note its size and read that
 * many names later. A name's hash picks one of the tables and a first entry there. A lookup goes on from that entry
 * until it finds the name or an empty entry (linear probing).
 */
export class Names {
  readonly #names = new Texts()
  #hashes = new Uint32Array(INITIAL_CAPACITY)
  readonly #tables = Array.from(
    { length: TABLE_COUNT },
    (): Table => ({ places: new Uint32Array(INITIAL_TABLE_SIZE), used: 0 }),
  )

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
    return known === -1 ? this.#insert(name, hash, table, place) : known
  }

  /** Adds a name of a snapshot, which is known to be new. */
  push(name: string): void {
    const hash = hashOf(name)
    const table = this.#tableOf(hash)
    this.#insert(name, hash, table, emptyPlace(table.places, hash))
  }

  /** A new set without a name, or this one if it lacks the name. No text is decoded, so this is fast. */
  without(name: string): Names {
    return this.has(name) ? new Names().copyWithout(this, name) : this
  }

  protected copyWithout(from: Names, name: string): this {
    const index = from.indexOf(name)
    this.#names.copyWithout(from.#names, index)
    this.#hashes = from.#hashes.slice().copyWithin(index, index + 1)
    // The later names have new indexes, so the tables are filled again from the stored hashes.
    for (const [at, { places }] of from.#tables.entries()) this.#tables[at]!.places = new Uint32Array(places.length)
    for (let at = 0; at < this.size; at++) {
      const table = this.#tableOf(this.#hashes[at]!)
      table.places[emptyPlace(table.places, this.#hashes[at]!)] = at + 1
      table.used++
    }
    return this
  }

  #insert(name: string, hash: number, table: Table, place: number): number {
    const index = this.size
    if (index === this.#hashes.length) this.#hashes = doubled(this.#hashes)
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
    return this.#tables[hash % TABLE_COUNT]!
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
    for (const entry of table.places) if (entry !== 0) places[emptyPlace(places, this.#hashes[entry - 1]!)] = entry
    table.places = places
  }
}

const firstPlace = (places: Uint32Array, hash: number): number => Math.floor(hash / TABLE_COUNT) % places.length

function emptyPlace(places: Uint32Array, hash: number): number {
  let place = firstPlace(places, hash)
  while (places[place] !== 0) place = (place + 1) % places.length
  return place
}

/** A copy with twice the length. */
function doubled(array: Uint32Array): Uint32Array<ArrayBuffer> {
  const larger = new Uint32Array(array.length * 2)
  larger.set(array)
  return larger
}
