/**
 * The variables of which a process has one set, whatever runs in it. The simulator runs many processes in one thread,
 * and exchanges the fields of these objects whenever another process has its turn.
 */
export const processVariables: { variables: object; create(): object }[] = []

/** Read the fields of the result each time that you need them. */
export function perProcess<Variables extends object>(create: () => Variables): Variables {
  const variables = create()
  processVariables.push({ variables, create })
  return variables
}
