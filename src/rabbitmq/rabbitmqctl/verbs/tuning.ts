/** The verbs about what only RabbitMQ has. Like the same settings in its files, they stop no script. */
import { fields, listing, type Verb } from './verb.ts'

const OWN_LIMITS = "publishers are blocked at Compasso's own limits of memory and disk"

const withoutEffect = (name: string, why: string, most = 1): Record<string, Verb> => ({
  [name]: {
    operands: [1, most],
    banner: () => null,
    run: async () => void process.stderr.write(`Warning: ${name} has no effect, because ${why}\n`),
  },
})

export const TUNING_VERBS: Readonly<Record<string, Verb>> = {
  ...withoutEffect('set_cluster_name', "the cluster's identity is its name"),
  ...withoutEffect('set_log_level', 'the log follows LOG_LEVEL'),
  ...withoutEffect('set_disk_free_limit', OWN_LIMITS, 2),
  ...withoutEffect('set_vm_memory_high_watermark', OWN_LIMITS, 2),
  list_feature_flags: listing({
    banner: () => 'Listing feature flags ...',
    columns: fields('name', 'state', 'stability', 'provided_by', 'desc', 'doc_url'),
    byDefault: ['name', 'state'],
    read: async () => [],
  }),
}
