/** What an application offers so that its state can be stored, and a start need not fold all history. */

/** A state at one moment. The state may go on changing while the pieces are taken. */
export type Capture = {
  /** The format of the bytes, which follows from the feature level in the state. */
  format: number
  /** The bytes. Each piece is made when it is asked for, which takes about a millisecond. */
  pieces: Iterable<Uint8Array>
  /** Must be called when no more pieces are needed. Until then, the state keeps the old values of what changes. */
  release(): void
}

export type StateCodec<State = unknown> = {
  /** The newest format. `restore` reads all formats up to it. */
  format: number
  /** The rules and write services that made the state. With others, the same lines might give another state. */
  rules: readonly string[]
  /** Captures all but the state of plug-ins. Equal states give equal bytes. */
  capture(state: State): Capture
  /**
   * Puts the joined pieces of a capture into a new state.
   * @throws if they cannot be read. Then the state must not be used.
   */
  restore(bytes: Uint8Array, state: State): void
}
