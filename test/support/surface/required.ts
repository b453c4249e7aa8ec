/** The facts that say which members a type requires. A new one breaks the programs that make values of that type. */

const REQUIRES = ' requires '

export const requirementOf = (path: string, member: string): string => `${path}${REQUIRES}${member}`

export const isRequirement = (fact: string): boolean => fact.includes(REQUIRES)

/** Whether a new fact requires a member of an object or function that the report already describes. */
export function tightens(fact: string, promised: ReadonlySet<string>): boolean {
  if (!isRequirement(fact)) return false
  const path = fact.slice(0, fact.indexOf(REQUIRES))
  const starts = [`${path}.`, `${path}(`, `${path}: object`]
  return [...promised].some((old) => starts.some((start) => old.startsWith(start)))
}
