/** Lets a command leave out the requests that its key may not make. Each refusal would be in the audit log. */
import type { Client } from '../../client/client.ts'
import { askRights } from '../../client/proxy-refusal.ts'
import { loadConfig } from '../../platform/config/config.ts'
import { allows, type Rights } from '../../protocol/rights.ts'

/** @returns null if the command has all rights */
export const ownRights = async (client: Client): Promise<Rights | null> =>
  loadConfig().keyFile === null ? null : askRights(client.call)

export const mayRead = (rights: Rights | null, name: string): boolean => rights === null || allows(rights, 'read', name)
