/** Imports and exports a definitions file. */

import { DefinitionsError, readDefinitionsInput } from '../../../amqp/listener/definitions/file.ts'
import type { Data } from '../../../protocol/envelope.ts'
import { writeSecretFile } from '../../secret-file.ts'
import { CommandError, EXIT, type Flags, misuse } from '../call.ts'
import { isForPrograms } from '../choose.ts'
import type { Verb } from './verb.ts'

export const DEFINITION_VERBS: Readonly<Record<string, Verb>> = {
  import_definitions: {
    operands: [0, 1],
    banner: ({ operands: [path] }) =>
      `Importing definitions in JSON from ${path === undefined ? 'standard input' : `a file at "${path}"`} ...`,
    async run({ api, operands: [path = '-'], flags }) {
      requireJson(flags)
      await api('POST', 'definitions', await read(path))
      return isForPrograms(flags) ? [] : ['Successfully started definition import. It is complete.']
    },
  },
  export_definitions: {
    operands: [1, 1],
    formatters: ['json'],
    banner: ({ operands: [path] }) =>
      path === '-' ? null : `Exporting definitions in JSON to a file at "${path}" ...`,
    async run({ api, operands: [path = ''], flags }) {
      requireJson(flags)
      const json = JSON.stringify((await api('GET', 'definitions'))!.found)
      if (path === '-') return [json]
      try {
        writeSecretFile(path, json)
        return []
      } catch (error) {
        throw new CommandError(EXIT.badData, `cannot write the definitions: ${(error as Error).message}`)
      }
    },
  },
}

function requireJson({ format = 'json' }: Flags): void {
  if (format.toLowerCase() !== 'json') throw misuse('Compasso has definitions only in JSON')
}

async function read(path: string): Promise<Data> {
  try {
    return await readDefinitionsInput(path)
  } catch (error) {
    throw error instanceof DefinitionsError ? new CommandError(EXIT.badData, error.message) : error
  }
}
