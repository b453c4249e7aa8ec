/** Where the programs are. Each starts in the `main.ts` of its folder. */

const NESTED: ReadonlyMap<string, string> = new Map([
  ['listener', 'amqp/listener'],
  ['node', 'run/node'],
  ['cluster', 'run/launcher'],
  ['testing', 'run/testing'],
])

/** The folder of a role's program, relative to `src`. */
export const programFolderOf = (role: string): string => NESTED.get(role) ?? role
