/**
 * Asks the compiler for the types of the library, the kit and the services. Each fact is `path: type`, with one
 * alternative of a union, so that a wider type only adds facts. Internal types are written out, and parameters are
 * numbered, so that their names do not matter.
 */
import { join } from 'node:path'
import {
  API,
  type Checker,
  SignatureKind,
  SymbolFlags,
  type Type,
  TypeFlags,
  type Symbol as TypeSymbol,
} from 'typescript/sync'
import { isRequirement, requirementOf } from './required.ts'

export type TypeFacts = { library: string[]; testing: string[]; kit: string[]; services: string[] }

export function readTypes(root: string): TypeFacts {
  const folder = join(root, 'test', 'support', 'surface')
  const api = new API({ cwd: root })
  try {
    const { checker, program } = api
      .createSnapshot({ openProjects: [join(folder, 'tsconfig.entry.json')] })
      .getProjects()[0]!
    const entry = checker.getSymbolAtLocation(program.getSourceFile(join(folder, 'entry.ts'))!)!
    return describeEntry(checker, entry)
  } finally {
    api.close()
  }
}

function describeEntry(checker: Checker, entry: TypeSymbol): TypeFacts {
  const exportsOf = (module: TypeSymbol): Map<string, TypeSymbol> =>
    new Map(
      checker
        .getExportsOfModule(module)
        .map((one) => [one.name, one.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(one) : one]),
    )
  const parts = exportsOf(entry)
  const library = exportsOf(parts.get('library')!)
  const testing = exportsOf(parts.get('testing')!)
  const exported = [...library, ...testing]
  const types = exported
    .filter(([, { flags }]) => flags & SymbolFlags.TypeAlias)
    .map(([, one]) => checker.getDeclaredTypeOfSymbol(one))
  const describe = createDescriber(checker, new Map(exported.map(([name, { id }]) => [id, name])), types)
  const declared = (name: string): Type => checker.getDeclaredTypeOfSymbol(parts.get(name)!)
  const describeExports = (exported: ReadonlyMap<string, TypeSymbol>): string[] =>
    [...exported].flatMap(([name, symbol]) => [
      ...(symbol.flags & SymbolFlags.Value
        ? [`export ${name}`, ...describe(name, checker.getTypeOfSymbol(symbol)!)]
        : []),
      ...(symbol.flags & SymbolFlags.Type
        ? [`export type ${name}`, ...describe(name, checker.getDeclaredTypeOfSymbol(symbol))]
        : []),
    ])
  return {
    library: describeExports(library),
    testing: describeExports(testing),
    // Programs implement only the types that they can import.
    kit: describe('kit', declared('Kit')).filter((fact) => !isRequirement(fact)),
    services: checker
      .getPropertiesOfType(declared('Services'))
      .flatMap((service) =>
        checker
          .getPropertiesOfType(checker.getTypeOfSymbol(service)!)
          .flatMap((side) => describe(`${service.name} ${side.name}`, checker.getTypeOfSymbol(side)!)),
      )
      .filter((fact) => !isRequirement(fact)),
  }
}

const partsOf = (type: Type): readonly Type[] => (type.isIntersectionType() ? type.getTypes() : [])

/** Types that are known only when a type parameter is. */
const GENERIC = TypeFlags.TypeParameter | TypeFlags.Conditional | TypeFlags.IndexedAccess | TypeFlags.Index
const NAMED = SymbolFlags.Class | SymbolFlags.Interface | SymbolFlags.ValueModule

/**
 * @param publicNames the library's exports, by the id of their symbols
 * @param publicTypes the types among them
 */
function createDescriber(
  checker: Checker,
  publicNames: ReadonlyMap<number, string>,
  publicTypes: readonly Type[],
): (path: string, type: Type) => string[] {
  const open = new Set<number>()

  /** Gives the name of an exported type, which has its own facts, and writes out any other. */
  function refer(path: string, type: Type): string[] {
    const alias = publicNames.get(type.getAliasSymbol()?.id ?? -1)
    if (alias !== undefined) return [...named(path, alias, type.getAliasTypeArguments()), ...bases(path, type)]
    const name = publicNames.get(type.isClassOrInterface() ? type.getSymbol()!.id : -1)
    return name === undefined ? describe(path, type) : [`${path}: ${name}`]
  }

  /** A type that extends an exported one keeps the promises that name the latter. */
  function bases(path: string, type: Type): string[] {
    const parts = partsOf(type)
    // The compiler flattens an intersection of intersections, so such a base shows only by its parts.
    const isAmongParts = (base: Type): boolean =>
      base.isIntersectionType() &&
      base.id !== type.id &&
      partsOf(base).every((part) => parts.some(({ id }) => id === part.id))
    return [...parts, ...(parts.length > 2 ? publicTypes.filter(isAmongParts) : [])]
      .filter((one) => publicNames.has(one.getAliasSymbol()?.id ?? -1))
      .flatMap((one) => refer(path, one))
  }

  const named = (path: string, name: string, typeArguments: readonly Type[]): string[] => [
    `${path}: ${name}`,
    ...typeArguments.flatMap((one, index) => refer(`${path}<${index + 1}>`, one)),
  ]

  function describe(path: string, type: Type): string[] {
    if (type.isErrorType()) throw new Error(`the compiler cannot find the type of ${path}`)
    if (type.isUnionType()) return type.getTypes().flatMap((one) => refer(path, one))
    if (type.isIntersectionType()) return type.getTypes().flatMap((one) => describe(path, one))
    if (type.flags & GENERIC) return [`${path}: generic`]
    if (!type.isObjectType()) return [`${path}: ${checker.typeToString(type)}`]
    if (checker.isArrayType(type) && type.isTypeReference())
      return refer(`${path}[]`, checker.getTypeArguments(type)[0]!)
    const symbol = type.getSymbol()
    if (symbol !== undefined && symbol.flags & NAMED && isForeign(symbol)) {
      if (symbol.declarations[0]!.path.includes('/node_modules/zod/')) return [`${path}: zod`]
      const isContainer = type.isTypeReference() && ['Promise', 'AsyncIterable'].includes(symbol.name)
      return named(path, symbol.name, isContainer ? checker.getTypeArguments(type).slice(0, 1) : [])
    }
    if (open.has(type.id)) return [`${path}: recursive`]
    open.add(type.id)
    const facts = [...members(path, type), ...signatures(path, type), ...signatures(`new ${path}`, type, true)]
    open.delete(type.id)
    return facts.length > 0 ? facts : [`${path}: object`]
  }

  const members = (path: string, type: Type): string[] => [
    ...checker
      .getPropertiesOfType(type)
      .filter((member) => !isForeign(member) && !(member.flags & SymbolFlags.Prototype))
      .flatMap((member) => [
        ...(member.flags & SymbolFlags.Optional ? [] : [requirementOf(path, member.name)]),
        ...refer(`${path}.${member.name}`, checker.getTypeOfSymbol(member)!),
      ]),
    ...checker.getIndexInfosOfType(type).flatMap(({ valueType }) => refer(`${path}.*`, valueType)),
  ]

  const signatures = (path: string, type: Type, isNew = false): string[] =>
    checker
      .getSignaturesOfType(type, isNew ? SignatureKind.Construct : SignatureKind.Call)
      .flatMap((signature) => [
        ...signature
          .getParameters()
          .flatMap((parameter, index) => refer(`${path}(${index + 1})`, checker.getTypeOfSymbol(parameter)!)),
        ...refer(`${path}()`, checker.getReturnTypeOfSignature(signature)!),
      ])

  return describe
}

const isForeign = ({ declarations }: TypeSymbol): boolean => declarations[0]?.path.includes('/node_modules/') ?? false
