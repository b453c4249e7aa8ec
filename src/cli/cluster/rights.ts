/** Lets a command leave out the requests that its key may not make. Each refusal would be in the audit log. */
import type { Client } from '../../client/client.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { allows, KEY_RIGHTS, type Rights } from '../../protocol/rights.ts'

/** @returns null if the command has all rights */
export const ownRights = async (client: Client): Promise<Rights | null> =>
  loadConfig().keyFile === null ? null : ((await client.call(KEY_RIGHTS, {})).rights as Rights | null)

export const mayRead = (rights: Rights | null, name: string): boolean => rights === null || allows(rights, 'read', name)

/** What to say about an empty list. @param usual for a key with all rights */
export const whyEmpty = async (client: Client, what: string, usual: string): Promise<string> =>
  (await ownRights(client)) === null
    ? usual
    : `there are no ${what} that this key may list; that needs the right --read`
