/** The words for policies and erasures. */
import { inExactUnit } from '../../../protocol/display/durations.ts'
import type { RetentionPolicy, Subject } from '../../../protocol/storage.ts'
import { bytes } from '../servers/words.ts'
import { t, withUnit } from '../words.ts'

export const isLimit = (policy: RetentionPolicy | null): policy is RetentionPolicy =>
  policy !== null && policy.ms + policy.bytes > 0

function ageNamed(ms: number): string {
  const age = inExactUnit(ms, ['d', 'h', 'min'])
  const days = age.amount === 1 ? t('day', 'dia') : t('days', 'dias')
  return withUnit(age.unit === 'd' ? { ...age, unit: days } : age)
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
