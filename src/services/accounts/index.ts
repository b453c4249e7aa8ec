/**
 * The module `accounts`: the names of users, their logins and their passwords. This file lists its services for
 * ../index.ts. The services only store names and hashes; src/server/accounts hashes passwords and checks tokens.
 */
import { account, storeHash } from './account.ts'
import { login } from './login.ts'
import { online } from './online.ts'
import { endSession, showSession } from './sessions.ts'
import { createAccounts } from './state.ts'
import { users } from './users.ts'

/** @internal */
export const ACCOUNTS = {
  services: [login, account, users, endSession, showSession],
  /** Only a server may call these. */
  internal: [storeHash],
  /** A plug-in's service of the same name replaces one of these. */
  replaceable: [online],
  createState: createAccounts,
} as const
