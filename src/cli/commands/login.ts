/** The commands `login`, `logout` and `password`. */
import type { Command } from 'commander'
import { CallError } from '../../client/error.ts'
import { StartError } from '../../platform/base/start-error.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { sessionOf } from '../../platform/keys/tokens.ts'
import { AskError } from '../../platform/net/ask.ts'
import { escapeControls } from '../../platform/text/controls.ts'
import { derive } from '../cluster/derive.ts'
import { request, setDefaultUser, withClient } from '../cluster/session.ts'
import { savedTokens } from '../cluster/tokens.ts'
import { misuse } from '../failure.ts'
import { JSON_OPTION, print, printJson, say } from '../terminal/output.ts'
import { askPasswords } from '../terminal/password.ts'

const LOGOUT_MS = 3000

const NOT_ADMITTED =
  'once the cluster has users, this name opens it only after an operator has run this with --operator'

const LOGIN_HELP = `
If the name has a password, the command asks for it, and keeps a token in ~/.compasso_tokens for seven days.
While that token is valid, it does not ask again. It never prints the token; for curl, see docs/reference/accounts.md.

Examples:
  ./compasso login ana
  ./compasso login ana --json < password.txt
`
const PASSWORD_HELP = `
Setting the first password reserves the name. Changing it invalidates all tokens of the user. Use --operator to replace
a forgotten password. Without a terminal, the command reads the current password, if it needs one, and then the new one
from standard input. See docs/reference/accounts.md.

Examples:
  ./compasso password rita
  ./compasso password rita --operator
  ./compasso password rita --remove
`

export function addLogin(program: Command): void {
  program
    .command('login')
    .description('Log in a user, who can then receive direct messages.')
    .argument('<name>', '1 to 64 characters')
    .option(...JSON_OPTION)
    .addHelpText('after', LOGIN_HELP)
    .action(logIn)
  program
    .command('logout')
    .description("End a user's token, and delete it from this machine.")
    .argument('<name>')
    .option('--json', 'print JSON: {"user": …}')
    .addHelpText('after', '\nExamples:\n  ./compasso logout ana\n')
    .action(logOut)
  program
    .command('password')
    .description("Set, change or remove a user's password.")
    .argument('<name>')
    .option('--operator', "use the cluster's key, or an administrator's login, in place of the current password")
    .option('--remove', "remove the password; everybody can then read the user's direct messages")
    .option('--json', 'print JSON: {"user": …, "protected": …}')
    .addHelpText('after', PASSWORD_HELP)
    .action(setPassword)
}

function nullIfUnauthorised(error: unknown): null {
  if (error instanceof CallError && error.code === 'unauthorised' && error.reason !== 'no_right') return null
  throw error
}

async function logIn(user: string, { json }: { json?: true }): Promise<void> {
  let reply = await request('login', { user }).catch(nullIfUnauthorised)
  const hadToken = reply !== null && savedTokens(loadConfig().brokerUrls).get(user) !== undefined
  if (reply === null) {
    const [password] = await askPasswords('Password')
    reply = await request('login', { user, password, claim: false })
  }
  setDefaultUser(user)
  if (json === true) printJson({ ...reply, token: undefined })
  else print(`${escapeControls(user)} is ${hadToken ? 'still ' : ''}logged in`)
}

async function logOut(user: string, { json }: { json?: true }): Promise<void> {
  const tokens = savedTokens(loadConfig().brokerUrls)
  const token = tokens.get(user)
  tokens.delete(user)
  if (token !== undefined)
    await withClient((client) =>
      client.call('session:end', { session: sessionOf(token) }, { deadlineMs: LOGOUT_MS }),
    ).catch(({ message }: Error) => say(`a copy of the token works until the password changes: ${message}`))
  if (json === true) printJson({ user })
  else print(`${escapeControls(user)} is logged out`)
}

async function setPassword(
  user: string,
  { operator, remove, json }: { operator?: true; remove?: true; json?: true },
): Promise<void> {
  const makeToken = (): Promise<string> => derive(loadConfig(), 'operatorToken', user)
  // Nobody should type a password in vain.
  if (operator) await makeToken()
  const needsCurrent = !operator && (await request('account', { user }).catch(nullIfUnauthorised))?.protected !== false
  const questions = needsCurrent ? ['Current password'] : []
  if (!remove) questions.push('New password', ...(process.stdin.isTTY ? ['New password again'] : []))
  const answers = await askPasswords(...questions)
  const password = needsCurrent ? answers.shift() : undefined
  if (answers[0] !== answers.at(-1)) throw misuse('the two passwords differ; nothing was changed')
  if (!remove && answers[0] === password) throw misuse('the new password must differ from the current one')
  // A14 of server/accounts: whoever may use the cluster's key makes an account as its operator.
  const token = needsCurrent
    ? undefined
    : await makeToken().catch((error: unknown) =>
        !operator && (error instanceof StartError || error instanceof AskError) ? undefined : Promise.reject(error),
      )
  const change = { user, password, new_password: answers[0], release: remove, token }
  const { outsider } = await withClient((client) => client.call('login', change), { anonymous: operator === true })
  if (outsider && !needsCurrent) say(NOT_ADMITTED)
  if (json === true) printJson({ user, protected: !remove })
  else print(`${escapeControls(user)} has ${remove ? 'no' : 'a new'} password`)
}
