/** `compasso call`: calls any service of the cluster, given its name and the values of its fields. */

import { type Command, InvalidArgumentError } from 'commander'
import type { Data } from '../../client/client.ts'
import { CallError } from '../../client/error.ts'
import { commandName } from '../../platform/base/installation.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { closest } from '../../protocol/closest.ts'
import { isMap } from '../../protocol/envelope.ts'
import { inOrder, isPayloadField, readWords, usageOf, withExactPayloads } from '../cluster/fields.ts'
import { DEADLINE_OPTION, inMs, newId, undecided } from '../cluster/repeat.ts'
import { allServices, servicesOfGateway } from '../cluster/services.ts'
import { withClient } from '../cluster/session.ts'
import { refuseMissingFields, refuseUnknownFields } from '../cluster/unknown-fields.ts'
import { explainUnloaded } from '../cluster/unloaded.ts'
import { Failure, misuse } from '../failure.ts'
import { printJson, printTable, say } from '../terminal/output.ts'
import { onlyPayloadOfInput } from '../terminal/payloads.ts'
import { printReply, withPreviews } from '../terminal/reply.ts'

type Options = { data?: string; id?: string; deadline?: number; json?: true }

const HELP = `
Give the values in the order of the service's fields, or as field=value. A text that contains "=" needs field=value too.
A list takes all values that are left, or one value with commas. Decimals need a point. A field that the service
does not have is refused. Without a service, the command lists all services and their fields.
A value that begins with { or [ must be JSON, unless its field takes only text. payload=- reads standard input.
payload=VALUE is sent unchanged if it is JSON, and as text otherwise. In a field of any type, 1.10 is a number; write
'"1.10"' for the text. In a text field, key=null is the text "null"; use --data to send null.

A service in BROKER_ROUTES takes only field=value and --data, and its fields are not checked. A reply with "next" is one
page of a longer list. Only --json prints the whole of a payload or result above 256 KiB.
A request that is repeated with the same --id has no second effect and gets the same answer.

Examples:
  ./compasso call
  ./compasso call sum 10 5
  ./compasso call mean 3 4 8
  ./compasso call search name=joão
  ./compasso call publish user=ana channel=choro message='1 + 1 = 2' --id first
  ./compasso call publish channel=choro payload='{"bpm": 96.0}'
  ./compasso call history --data '{"channel": "choro", "limit": 2}' --json
`

export function addCall(program: Command): void {
  program
    .command('call')
    .description('Call a service: call sum 10 5.')
    .argument('[service]', "the service's name")
    .argument('[values...]', 'the values of its fields in order, or field=value')
    .option('--data <json>', 'fields as a JSON object; values on the command line take precedence', checkData)
    .option('--id <id>', 'idempotency key (default: a new one)')
    .option(...DEADLINE_OPTION)
    .option('--json', 'print all data of the reply as JSON')
    .addHelpText('after', HELP)
    .action(async (service: string | undefined, words: string[], options: Options) => {
      if (service === undefined) return listServices(options.json === true)
      const reply = await call(service, words, options)
      if (options.json === true) return printJson(reply)
      printReply(withPreviews(service, reply))
      if (reply.next != null && Array.isArray(reply.items ?? reply.users))
        say('this is one page of the answer — to continue, give its next as after or before')
    })
}

async function call(
  name: string,
  words: readonly string[],
  { data = '{}', id = newId(), deadline, json }: Options,
): Promise<Data> {
  const services = await allServices()
  const service = services.find((one) => one.name === name) ?? null
  const names = services.map((one) => one.name)
  const meant = service === null ? closest(name, names) : undefined
  const typo = misuse(`there is no service ${JSON.stringify(name)} — did you mean ${meant}?`)
  const unloaded = service === null ? explainUnloaded(name, loadConfig().servicesDir) : null
  // A worker behind BROKER_ROUTES may have any name, and takes fields by their names.
  if (words.some((word) => !word.includes('='))) {
    // Only the gateway knows which plug-ins are loaded.
    if (unloaded !== null && (await servicesOfGateway()) !== null) throw misuse(unloaded)
    if (meant !== undefined) throw typo
  }
  const isOfServers = service !== null && service.workers === undefined
  const all = { ...withExactPayloads(name, JSON.parse(data), data, isOfServers), ...readWords(service, words, say) }
  // Such a worker may also replace a service of the servers, and have further fields.
  if (service !== null && !loadConfig().brokerRoutes.has(name)) refuseUnknownFields(service, all)
  if (service?.workers !== undefined && !loadConfig().brokerRoutes.has(name)) refuseMissingFields(service, all)
  if (all.payload === '-' && isPayloadField(service, 'payload')) all.payload = await onlyPayloadOfInput()
  try {
    const options = { id, builtIn: false, deadlineMs: inMs(deadline) }
    return await withClient((client) => client.call(name, all, options), { whole: json === true })
  } catch (error) {
    if (!(error instanceof CallError)) throw error
    if (error.code === 'unknown_service' && unloaded !== null) throw new Failure(`${error.code}: ${unloaded}`)
    if (error.code === 'unknown_service' && meant !== undefined) throw typo
    if (error.code === 'bad_request' && service !== null)
      throw misuse(`${error.message} — usage: ${commandName()} call ${name} ${usageOf(service)}`)
    throw error.retriable ? undecided(error, 'the request may still take effect', id) : error
  }
}

async function listServices(json: boolean): Promise<void> {
  const services = await allServices()
  if (json)
    printJson(
      services.map(({ name, summary, fields }) => ({
        service: name,
        summary,
        fields: inOrder(fields).map(({ name, required, types, description }) => ({
          name,
          required,
          types: [...types],
          description,
        })),
      })),
    )
  else
    printTable(
      ['service', 'fields', 'what it does'],
      services.map((service) => [service.name, usageOf(service), service.summary]),
    )
}

function checkData(text: string): string {
  let data: unknown
  try {
    data = JSON.parse(text)
  } catch (error) {
    throw new InvalidArgumentError(`it must be JSON: ${escapeControls((error as Error).message)}.`)
  }
  if (!isMap(data)) throw new InvalidArgumentError('it must be a JSON object, such as {"a": 1}.')
  return text
}
