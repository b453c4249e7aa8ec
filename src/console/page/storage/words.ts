/** The words for policies and erasures. */
import type { RetentionPolicy, Subject } from '../../../protocol/storage.ts'
import { bytes } from '../servers/words.ts'
import { number, t } from '../words.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

export const isLimit = (policy: RetentionPolicy | null): policy is RetentionPolicy =>
  policy !== null && policy.ms + policy.bytes > 0

function ageNamed(ms: number): string {
  if (ms === DAY_MS) return t('1 day', '1 dia')
  if (ms % DAY_MS === 0) return `${number(ms / DAY_MS)} ${t('days', 'dias')}`
  return ms % HOUR_MS === 0 ? `${number(ms / HOUR_MS)} h` : `${number(ms / 60_000)} min`
}

export function policyNamed(policy: RetentionPolicy | null): string {
  if (!isLimit(policy)) return t('everything', 'tudo')
  const size = `${t('up to', 'até')} ${bytes(policy.bytes)}`
  if (policy.ms === 0) return size
  const age = ageNamed(Math.max(policy.ms, policy.leastMs ?? 0))
  return policy.bytes === 0 ? age : `${age}, ${size}`
}

export const kindNamed = (kind: Subject['kind']): string =>
  ({
    message: t('a message', 'uma mensagem'),
    key: t('a key', 'uma chave'),
    channel: t('a channel', 'um canal'),
    schedule: t('a schedule', 'um agendamento'),
    user: t('a user', 'um usuário'),
  })[kind] ?? kind
