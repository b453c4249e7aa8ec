/** The check of `doctor` that names the accounts which reach the queues of defined users. */
import { commandName } from '../../../platform/base/installation.ts'
import { quote } from '../../../protocol/errors.ts'
import { withClient } from '../../cluster/session.ts'
import { type Finding, fine, warning } from './finding.ts'

const LIMIT_MS = 3000
const MOST_NAMED = 20

/** Nothing says who has made an account while its cluster was open, so only the operator can judge them. */
export async function checkAccounts(isOpen: boolean): Promise<Finding[]> {
  // Other checks report a cluster that does not answer.
  const names = await readAccounts().catch(() => [])
  if (names.length === 0) return []
  const more = names.length > MOST_NAMED ? `, and ${names.length - MOST_NAMED} more` : ''
  const shown = names.slice(0, MOST_NAMED).map((name) => quote(name))
  const found = `these accounts have all rights, whatever ACCESS is: ${shown.join(', ')}${more}`
  const next = `replace the password of any that you do not know: ${commandName()} password NAME --operator`
  return [isOpen ? warning('accounts', found, next) : fine('accounts', `${found}; ${next}`)]
}

const readAccounts = (): Promise<string[]> =>
  withClient(
    async (client) => {
      let names: string[] = []
      for (let after: string | null | undefined; after !== null;) {
        const page = await client.call('users', { after, accounts: true }, { deadlineMs: LIMIT_MS })
        names = names.concat(page.accounts ?? [])
        after = page.next
      }
      return names
    },
    { quiet: true },
  )
