/** docs/reference/errors.md, from the comments in the lists of codes and reasons. */
import { isRetriable, readCode } from '../../../src/protocol/errors.ts'
import { RPC_ERROR_OF } from '../../../src/protocol/rpc-errors.ts'
import { entriesOf, readSource, readSources } from './comments.ts'
import { code, page, table, wrap } from './markdown.ts'

const SOURCE = 'src/protocol/errors.ts'
const PYTHON = 'clients/python/compasso'

type Meaning = [name: string, text: string]

const meanings = (file: string, list: string): Meaning[] =>
  entriesOf(readSource(file), list)
    .map(({ path, text }): Meaning => [path[0]!, text])
    .sort()

/** @throws if a library creates an error whose code is described nowhere */
function libraryCodes(): Meaning[] {
  const ofPython = [...readSource(`${PYTHON}/_errors.py`).matchAll(/^ +`(\w+)`: (.+)/gm)]
  const described = [
    ...meanings('src/client/error.ts', 'QueueErrorCode'),
    ...ofPython.map(([, name, text]): Meaning => [name!, `Only in Python. ${text}`]),
  ]
  const sources = ['src/client', PYTHON].flatMap(readSources).join('\n')
  for (const [, used] of sources.matchAll(/(?:Call|FinalStep)Error\(\s*['"](\w+)['"]/g))
    if (readCode(used) === null && !described.some(([name]) => name === used))
      throw new Error(`the code ${used} needs a description in src/client/error.ts`)
  return described
}

function codeRow([name, text]: Meaning): string[] {
  const known = readCode(name)!
  return [code(name), text, isRetriable(known) ? 'yes' : 'no', String(RPC_ERROR_OF[known].code)]
}

function reasonRow([name, text]: Meaning): string[] {
  const parts = /^With (.+?): (.+)/.exec(text)
  if (parts === null) throw new Error(`the comment of the reason ${name} must start with "With \`its code\`: "`)
  return [code(name), parts[1]!, parts[2]!]
}

export const renderErrors = (): string =>
  page(SOURCE, 'Errors', [
    wrap(`An error has a \`code\`, a \`description\` for people, the flag \`retriable\`, and sometimes a \`reason\`.
      Programs should compare the code and the reason, never the description. An RPC worker may use codes of its own.`),
    '## Codes',
    wrap(`After a retriable error, the request may or may not have taken effect.
      [Retry it with the same id](protocol.md#ids-and-retries), as the libraries do. Any other refusal by the cluster is
      final, and the request has had no effect.`),
    table(['code', 'meaning', 'retriable', 'number in JSON-RPC'], meanings(SOURCE, 'ERROR_CODES').map(codeRow)),
    '## Codes of the libraries',
    wrap(`The libraries add these codes, none of which is retriable. A closed TypeScript client reports \`unavailable\`
      with \`retriable: false\`, so read the flag instead of deriving it from the code.`),
    table(
      ['code', 'meaning'],
      libraryCodes().map(([name, text]) => [code(name), text]),
    ),
    '## Reasons',
    'A reason distinguishes causes that share a code. Treat a reason that you do not know as none.',
    table(['reason', 'comes with', 'meaning'], meanings(SOURCE, 'REASONS').map(reasonRow)),
  ])
