/** Reads the public surface from this build. A fact is one line, and stays true when something is added. */
import { join } from 'node:path'
import type { Command } from 'commander'
import { createProgram } from '../../../src/cli/program.ts'
import { VARIABLE_NAMES } from '../../../src/platform/config/config.ts'
import { METRICS, type Metric } from '../../../src/platform/metrics/catalogue.ts'
import { readHttp } from './http.ts'
import type { Surface } from './report.ts'
import { readTypes } from './types.ts'

const root = join(import.meta.dirname, '..', '..', '..', '..')

export const REPORT_FOLDER = join(root, 'api')

export async function readSurface(): Promise<Surface> {
  const types = readTypes(root)
  const http = await readHttp(root)
  return {
    library: types.library,
    testing: types.testing,
    kit: types.kit,
    services: [...http.services, ...types.services],
    errors: http.errors,
    commands: describeCommand(await createProgram(), 'compasso'),
    routes: http.routes,
    variables: VARIABLE_NAMES,
    metrics: Object.entries<Metric>(METRICS).flatMap(([name, { type, label, inner }]) => [
      `compasso_${name} is a ${type}`,
      ...[label, inner].flatMap((one) => (one === undefined ? [] : [`compasso_${name} has the label ${one}`])),
    ]),
  }
}

function describeCommand(command: Command, path: string): string[] {
  const help = command.createHelp()
  const flags = [...new Set([...command.options, ...help.visibleOptions(command)])].flatMap((option) =>
    [option.long, option.short].flatMap((flag) => {
      if (flag === undefined) return []
      const values = option.required || option.optional ? ['VALUE', ...(option.argChoices ?? [])] : []
      return [...(option.required ? [] : [flag]), ...values.map((value) => `${flag} ${value}`)]
    }),
  )
  const words = command.registeredArguments.flatMap(({ required, variadic, argChoices = [] }, index) => [
    `takes argument ${index + 1}`,
    ...(required ? [] : [`works without argument ${index + 1}`]),
    ...(variadic ? [`takes any number of arguments from ${index + 1} on`] : []),
    ...argChoices.map((choice) => `takes ${choice} as argument ${index + 1}`),
  ])
  const below = [...new Set([...command.commands, ...help.visibleCommands(command)])].flatMap((one) =>
    [one.name(), ...one.aliases()].flatMap((name) => describeCommand(one, `${path} ${name}`)),
  )
  return [path, ...[...flags, ...words].map((fact) => `${path} ${fact}`), ...below]
}
