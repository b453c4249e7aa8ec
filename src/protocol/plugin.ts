/** Plug-ins: a user's own services, from the folder `SERVICES_DIR`. */

/** A file in that folder: its name, the SHA-256 of its text, and what it exports. */
export type Module = { file: string; sha256: string; exports: Readonly<Record<string, unknown>> }

/** An error in a plug-in. Its message is one line that names the file and says what is wrong. */
export class PluginError extends Error {}

/** Marks the services of plug-ins. Their fields are never payloads, whatever their names are. */
export const OF_PLUGIN = Symbol('of a plug-in')

export const isOfPlugin = (service: object | undefined): boolean => service !== undefined && OF_PLUGIN in service
