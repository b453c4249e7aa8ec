/** How this copy of Compasso was installed, so that every hint names a command that works. */

/** What a person types to run the command line, without arguments. */
export const commandName = (): string => 'npx compasso'

/** What a person types to start the cluster. */
export const startCommand = (): string => 'npm start'
