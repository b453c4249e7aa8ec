/** A mutant: one deliberate error in the core. */
export type Mutant = {
  name: string
  /** The compiled file, relative to dist/src. */
  file: string
  find: string
  replace: string
  /** The weather profile that reveals it. */
  profile: string
  /** The number of seeds within which the simulator must find it. */
  seeds: number
}
