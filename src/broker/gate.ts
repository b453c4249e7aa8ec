/** Who may connect to the port for clients: keys, logins, and guests, whom a closed cluster answers with a refusal. */
import type { KeyList } from '../platform/keys/list.ts'
import { clientGate, type Gate } from '../platform/net/gates.ts'
import type { RoleContext } from '../platform/process/role.ts'
import type { Logins } from './logins.ts'

export function createClientsGate(context: RoleContext, list: KeyList | undefined, logins: Logins): Gate {
  const gate = clientGate(context, list, 'clients')
  const actingKey = context.clusterKey.actingCredentials.publicKey
  // With ACCESS=keys, every connection is encrypted.
  const admitsPlain = context.config.access !== 'keys'
  return {
    ...gate,
    hasGuests: admitsPlain,
    takesPasswords: admitsPlain,
    logIn: (user, password) => logins.logIn(user, password),
    check(publicKey, user) {
      if (user === undefined) return gate.check(publicKey)
      return publicKey.equals(actingKey) ? null : 'only the console may act for a user'
    },
    onRemoved(disconnect) {
      gate.onRemoved!(disconnect)
      logins.onEnded(disconnect)
    },
  }
}
