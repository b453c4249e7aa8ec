/** What the verbs of `rabbitmqctl` share. Scripts read their output and exit codes, so these are RabbitMQ's. */
import type { Data } from '../../../protocol/envelope.ts'
import { quote } from '../../../protocol/errors.ts'
import { CommandError, EXIT, type Flags, misuse, type Usage } from '../call.ts'
import { columnsOf, showTable, TABLE_FORMATTERS } from '../table.ts'

/** A request to the management API, with all rights. @returns null for 404  @throws {CommandError} for other errors */
export type Api = (method: string, path: string, body?: unknown) => Promise<{ found: unknown } | null>

export type VerbCall = { operands: string[]; flags: Flags; vhost: string; node: string; pid: number; api: Api }

export type Verb = Usage & {
  /** It is printed first, also if the verb then fails. */
  banner(call: VerbCall): string | null
  /** @returns the lines to print  @throws {CommandError} */
  run(call: VerbCall): Promise<string[] | undefined>
}

export const pathOf = (...names: string[]): string => names.map(encodeURIComponent).join('/')

export const noVhost = (vhost: string, exitCode: number = EXIT.unavailable): CommandError =>
  new CommandError(exitCode, `Virtual host '${vhost}' does not exist`)

export const noUser = (user: string, exitCode: number = EXIT.noUser): CommandError =>
  new CommandError(exitCode, `User "${user}" does not exist`)

/** @param missing is thrown for 404 */
export async function demand<Found = Data>(answer: ReturnType<Api>, missing: CommandError): Promise<Found> {
  const answered = await answer
  if (answered === null) throw missing
  return answered.found as Found
}

export const readInVhost = ({ api, vhost }: VerbCall, path: string): Promise<Data[]> =>
  demand(api('GET', path), noVhost(vhost, EXIT.badData))

/** A column is a field of the API's rows, or is made from a row. */
type Columns = Readonly<Record<string, string | ((row: Data) => unknown)>>

export const fields = (...names: string[]): Columns => Object.fromEntries(names.map((name) => [name, name]))

type List = Pick<Verb, 'banner' | 'operands'> & {
  columns: Columns
  /** With these, the operands choose the columns. */
  byDefault?: string[]
  read(call: VerbCall): Promise<Data[]>
}

export const listing = ({ banner, operands, columns, byDefault, read }: List): Verb => ({
  banner,
  operands: operands ?? [0, byDefault === undefined ? 0 : Infinity],
  formatters: TABLE_FORMATTERS,
  async run(call) {
    const names = byDefault === undefined ? Object.keys(columns) : columnsOf(call.operands, byDefault)
    const unknown = names.find((name) => !Object.hasOwn(columns, name))
    if (unknown !== undefined)
      throw misuse(`Compasso has no column ${quote(unknown)}, only ${Object.keys(columns).join(', ')}`)
    const cellOf = (row: Data, column: Columns[string]): unknown =>
      typeof column === 'string' ? (row[column] ?? '') : column(row)
    const rows = (await read(call)).map((row) => names.map((name) => cellOf(row, columns[name]!)))
    return showTable(names, rows, call.flags)
  },
})
