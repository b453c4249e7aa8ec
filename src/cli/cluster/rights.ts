/** Lets a command leave out the requests that its key or user may not make. The audit log would have each refusal. */
import type { Client } from '../../client/client.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { allows, KEY_RIGHTS, type Rights } from '../../protocol/rights.ts'
import { usesLogin } from './login.ts'

/** @returns null if the command has all rights. A limited user's lists are empty: only the servers know its patterns. */
export async function ownRights(client: Client): Promise<Rights | null> {
  const { keyFile, login } = loadConfig()
  return keyFile === null && login === null ? null : ((await client.call(KEY_RIGHTS, {})).rights as Rights | null)
}

export const hasLogin = (): boolean => usesLogin(loadConfig())

export const mayRead = (rights: Rights | null, name: string): boolean => rights === null || allows(rights, 'read', name)

/** What to say about an empty list. @param usual for a command with all rights */
export async function whyEmpty(client: Client, what: string, usual: string): Promise<string> {
  if ((await ownRights(client)) === null) return usual
  return hasLogin()
    ? `there are no ${what} that this user may list`
    : `there are no ${what} that this key may list; that needs the right --read`
}
