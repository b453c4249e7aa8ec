/**
 * A process may hold several copies of the library: in a monorepo, in the bundles of a framework, or as an ES module
 * beside CommonJS. They may be of different releases, so whatever changes its shape must also get a new name here.
 */

const REGISTRY = Symbol.for('compasso.shared')

/** @returns the one value that all copies have under this name; the first copy creates it */
export function sharedByCopies<Value>(name: string, create: () => Value): Value {
  const holder = globalThis as { [REGISTRY]?: Map<string, unknown> }
  holder[REGISTRY] ??= new Map()
  const values = holder[REGISTRY]
  if (!values.has(name)) values.set(name, create())
  return values.get(name) as Value
}

/** Lets `instanceof` accept the errors of this class from any copy. Its subclasses keep the usual `instanceof`. */
export function recogniseInCopies(errorClass: { prototype: Error }, name: string): void {
  const mark = Symbol.for(`compasso.${name}`)
  function hasInstance(this: unknown, value: unknown): boolean {
    if (this !== errorClass) return Function.prototype[Symbol.hasInstance].call(this, value)
    return value != null && Object.getPrototypeOf(value)?.[mark] === true
  }
  Object.defineProperty(errorClass.prototype, mark, { value: true })
  Object.defineProperty(errorClass, Symbol.hasInstance, { value: hasInstance })
  // A bundler may rename the class, and the text of a job's error would show that name.
  Object.defineProperty(errorClass, 'name', { value: name })
}
