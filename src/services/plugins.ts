/**
 * Reads plug-ins, which are files with the user's own services. Each file of `SERVICES_DIR` exports a function
 * `plugin`, which receives the kit (kit.ts) and returns `{ services, create? }`. This file checks that result when the
 * server starts, and that no two plug-ins share the name of a service or a log. Its errors name the file and the field.
 * What the plug-in's functions return later is checked in guard.ts.
 */
import { z } from 'zod'
import { isMap } from '../protocol/envelope.ts'
import { quote } from '../protocol/errors.ts'
import { type Module, PluginError } from '../protocol/plugin.ts'
import { firstLine } from '../protocol/service.ts'
import { KIT, type PluginService } from './kit.ts'

export type Plugin = {
  /** The file's name without its extension. */
  name: string
  file: string
  sha256: string
  services: readonly PluginService[]
  /** Creates the initial state, which `apply` changes in place. */
  create(): unknown
}

type AnyFunction = (...args: never[]) => unknown
const aFunction = z.custom<AnyFunction>((value) => typeof value === 'function', 'must be a function')
const aMap = z.custom<Record<string, unknown>>(isMap, 'must be a map')
const commonFields = {
  name: z
    .string()
    .regex(/^[a-z][a-z0-9_.-]{0,63}$/, 'must be 1 to 64 lower-case letters, digits, dots, hyphens, underscores'),
  summary: z.string('must be text').min(1, 'must say what the service does'),
  schema: z.custom((value) => isMap(value) && '_zod' in value && 'safeParse' in value, 'must be a zod schema'),
  needs: aFunction.optional(),
}
const log = z
  .string('must be the name of a public file, without .jsonl')
  .regex(/^[a-z][a-z_]{0,63}$/, 'must be 1 to 64 lower-case letters and underscores')
const actor = z.array(z.string(), "must be a list of fields, such as ['user']").optional()
const writeFields = {
  ...commonFields,
  actor,
  log,
  prepare: aFunction,
  apply: aFunction.optional(),
  describe: aFunction.optional(),
  success: aMap,
  publication: z.strictObject({ topic: aFunction, map: aFunction }).optional(),
}
const SERVICE = z.discriminatedUnion(
  'ack',
  [
    z.strictObject({ ...commonFields, ack: z.literal('stateless'), answer: aFunction }),
    z.strictObject({
      ...commonFields,
      ack: z.literal('read'),
      actor,
      read: aFunction,
      largeReplies: z.literal(true).optional(),
    }),
    z.strictObject({ ...writeFields, ack: z.literal(['durable', 'ordered']) }),
  ],
  "must be 'stateless', 'read', 'durable' or 'ordered'",
)
const PLUGIN = z.strictObject({
  services: z.array(SERVICE, 'must be a list of services').min(1, 'must have at least one service'),
  create: aFunction.optional(),
})

/**
 * Reads and checks all plug-ins.
 * @param taken the names of services and public files that are already in use
 * @throws {PluginError}
 */
export function readPlugins(
  modules: readonly Module[],
  taken: { services: Iterable<string>; logs: Iterable<string> },
): Plugin[] {
  const services = new Map([...taken.services].map((name) => [name, 'Compasso']))
  // Compasso itself uses the files `skipped` and `refusals`, although no service writes them.
  const logs = new Map([...taken.logs, 'skipped', 'refusals'].map((name) => [name, 'Compasso']))
  const names = new Map<string, string>()
  return modules.map((module) => {
    const plugin = readPlugin(module)
    const { file } = plugin
    claim(names, plugin.name, file, `the name ${quote(plugin.name)}`)
    for (const [index, service] of plugin.services.entries()) {
      claim(services, service.name, file, `services.${index}.name: service ${quote(service.name)}`)
      if (!('log' in service)) continue
      // Services of one plug-in may share a log. A log has only one `apply`, so they must then share that too.
      if (logs.get(service.log) !== file)
        claim(logs, service.log, file, `services.${index}.log: file ${quote(service.log)}`)
      const firstWriter = plugin.services.find((other) => 'log' in other && other.log === service.log)
      if (firstWriter !== undefined && 'apply' in firstWriter && firstWriter.apply !== service.apply)
        throw new PluginError(
          `${file}: services.${index}.apply must be the same function as in ${firstWriter.name}, because both write ${service.log}.jsonl`,
        )
    }
    return plugin
  })
}

/** Reserves a name for a file. @throws {PluginError} if the name has an owner already */
function claim(owners: Map<string, string>, name: string, file: string, description: string): void {
  const owner = owners.get(name)
  if (owner !== undefined) throw new PluginError(`${file}: ${description} is taken by ${owner}`)
  owners.set(name, file)
}

function readPlugin({ file, sha256, exports }: Module): Plugin {
  if (typeof exports.plugin !== 'function')
    throw new PluginError(
      `${file}: the file must export a function named plugin: export const plugin = (kit) => ({ services: [ … ] })`,
    )
  let definition: unknown
  try {
    definition = returned(exports.plugin(KIT))
  } catch (error) {
    throw new PluginError(`${file}: plugin failed: ${firstLine(error)}`)
  }
  const checked = PLUGIN.safeParse(definition)
  if (!checked.success) {
    const { path, message } = checked.error.issues[0]!
    throw new PluginError(`${file}: ${['plugin', ...path].join('.')}: ${message}`)
  }
  const { services, create = () => null } = checked.data
  try {
    // `create` is tried once here, so that its failure is reported at the start, with the file's name.
    if (returned(create()) instanceof Promise) throw new Error('it must not be asynchronous')
  } catch (error) {
    throw new PluginError(`${file}: plugin.create: ${firstLine(error)}`)
  }
  return { name: file.replace(/\.\w+$/, ''), file, sha256, services: services as PluginService[], create }
}

/**
 * Passes on what a plug-in's function returned. Plug-ins must not return promises, and nobody awaits them. But a
 * rejected promise that nobody handles would end the server, so it gets an empty handler.
 */
export function returned<T>(value: T): T {
  if (value instanceof Promise) value.catch(() => {})
  return value
}
