/** `rabbitmqctl help`. */

const IN_VHOST = '[-p VHOST]'
const PATTERNS = 'CONFIGURE WRITE READ'
const POLICY = `${IN_VHOST} [--priority N] [--apply-to KIND] NAME PATTERN DEFINITION`
const COLUMNS = '[COLUMN ...]'
const ABOUT_PATTERNS =
  "Each is a regular expression for the names of queues and exchanges. '.*' allows all, and '^$' allows none."
const ABOUT_POLICY = 'PATTERN is a regular expression for names. DEFINITION is JSON, such as \'{"message-ttl":60000}\'.'
const ABOUT_PASSWORD = 'A password that is left out is read from the standard input.'

/** For the subcommands that take arguments: those arguments, and then lines that explain them. */
export const USAGES: Readonly<Record<string, readonly string[]>> = {
  add_user: ['[--pre-hashed-password] USER [PASSWORD]', ABOUT_PASSWORD, 'The user then needs set_permissions.'],
  delete_user: ['USER'],
  change_password: ['USER [PASSWORD]', ABOUT_PASSWORD],
  clear_password: ['USER'],
  set_user_tags: ['USER [TAG ...]', 'The tags are management, policymaker, monitoring and administrator.'],
  authenticate_user: ['USER [PASSWORD]', ABOUT_PASSWORD],
  hash_password: ['[--hashing-algorithm NAME] [PASSWORD]', ABOUT_PASSWORD],
  set_permissions: [
    `${IN_VHOST} USER ${PATTERNS}`,
    'CONFIGURE is for declaring and deleting, WRITE for publishing, and READ for consuming and purging.',
    ABOUT_PATTERNS,
    "Example: rabbitmqctl set_permissions -p / app '.*' '.*' '.*'",
  ],
  set_permissions_globally: [`USER ${PATTERNS}`, ABOUT_PATTERNS],
  clear_permissions: [`${IN_VHOST} USER`],
  list_permissions: [IN_VHOST],
  list_user_permissions: ['USER'],
  set_topic_permissions: [`${IN_VHOST} USER EXCHANGE WRITE READ`, 'The last two are patterns for routing keys.'],
  clear_topic_permissions: [`${IN_VHOST} USER [EXCHANGE]`],
  list_topic_permissions: [IN_VHOST],
  list_user_topic_permissions: ['USER'],
  set_policy: [POLICY, ABOUT_POLICY],
  clear_policy: [`${IN_VHOST} NAME`],
  list_policies: [IN_VHOST],
  set_operator_policy: [POLICY, ABOUT_POLICY],
  clear_operator_policy: [`${IN_VHOST} NAME`],
  list_operator_policies: [IN_VHOST],
  add_vhost: ['[--description TEXT] [--tags TAG,...] [--default-queue-type TYPE] VHOST'],
  delete_vhost: ['VHOST', 'Its queues and their messages are deleted too.'],
  list_vhosts: [COLUMNS],
  purge_queue: [`${IN_VHOST} QUEUE`],
  delete_queue: [`${IN_VHOST} [--if-empty] [--if-unused] QUEUE`],
  list_queues: [`${IN_VHOST} ${COLUMNS}`],
  list_exchanges: [`${IN_VHOST} ${COLUMNS}`],
  list_bindings: [`${IN_VHOST} ${COLUMNS}`],
  list_connections: [COLUMNS],
  list_channels: [COLUMNS],
  list_consumers: [`${IN_VHOST} ${COLUMNS}`],
  import_definitions: ['[FILE]', 'Without a file, it reads the standard input.'],
  export_definitions: ['FILE', 'The name - stands for the standard output.'],
  stop: ['[PID_FILE]'],
  wait: ['[PID_FILE]'],
  await_online_nodes: ['COUNT'],
  check_port_listener: ['PORT'],
  check_protocol_listener: ['PROTOCOL'],
  join_cluster: ['NODE', 'It succeeds if that node is a peer already, and otherwise prints the PEERS to set.'],
  eval: [
    'EXPRESSION',
    'It answers rabbit:is_booted(), rabbit:is_running(), rabbit:is_serving() and',
    'rabbit_nodes:reached_target_cluster_size(), each with a full stop after it.',
  ],
  rebalance: ['[TYPE]', 'It has no effect.'],
  enable_feature_flag: ['FLAG', 'It has no effect.'],
  list_feature_flags: [COLUMNS, 'The list is empty.'],
  set_cluster_name: ['NAME', 'It has no effect.'],
  set_log_level: ['LEVEL', 'It has no effect.'],
  set_disk_free_limit: ['[mem_relative] LIMIT', 'It has no effect.'],
  set_vm_memory_high_watermark: ['[absolute] LIMIT', 'It has no effect.'],
}

export function describeUsage(name: string): string[] {
  const [words = '', ...lines] = USAGES[name] ?? []
  return [`Usage: rabbitmqctl ${name} ${words}`.trimEnd(), ...lines]
}

export const listSubcommands = (names: readonly string[]): string[] => [
  'Compasso has these subcommands; rabbitmqctl help NAME shows the arguments of one:',
  ...names.toSorted(),
]
