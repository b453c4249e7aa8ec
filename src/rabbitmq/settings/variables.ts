/** Sorts the variables of RabbitMQ 4.4, and those of its images. The first row that matches counts. */
import { EVERY_ADDRESS, FURTHER_PORT, harmless, honoured, lacking, ONLY_TLS, type Row, refused } from './rows.ts'

const NO = /^(no|false|0)$/i

export const VARIABLES: readonly Row[] = [
  honoured(
    `RABBITMQ_DEFAULT_USER RABBITMQ_DEFAULT_PASS RABBITMQ_DEFAULT_VHOST RABBITMQ_DEFAULT_USER_FILE
    RABBITMQ_DEFAULT_PASS_FILE RABBITMQ_DEFAULT_VHOST_FILE`,
    'The first user and its virtual host. They win over the files.',
  ),
  honoured(
    `RABBITMQ_CONFIG_FILE RABBITMQ_CONFIG_FILES RABBITMQ_ADVANCED_CONFIG_FILE RABBITMQ_CONF_ENV_FILE
    RABBITMQ_ENABLED_PLUGINS_FILE`,
    'The paths of the files.',
  ),
  honoured(
    `RABBITMQ_USERNAME RABBITMQ_PASSWORD RABBITMQ_VHOST RABBITMQ_USERNAME_FILE RABBITMQ_PASSWORD_FILE RABBITMQ_VHOST_FILE
    RABBITMQ_VHOSTS RABBITMQ_LOAD_DEFINITIONS RABBITMQ_DEFINITIONS_FILE RABBITMQ_CONF_FILE`,
    "They are those of [Bitnami's image](rabbitmq-image.md#bitnamis-image).",
  ),
  harmless(
    'RABBITMQ_SECURE_PASSWORD RABBITMQ_UPDATE_PASSWORD',
    "Every start takes Bitnami's password from its variable.",
  ),
  lacking('RABBITMQ_ENABLE_LDAP RABBITMQ_LDAP_ENABLE', 'Only the internal users can log in.', { unless: NO }),
  lacking('RABBITMQ_MANAGEMENT_ALLOW_WEB_ACCESS', 'A user can log in from every address.', {
    unless: /^(yes|true|1)$/i,
  }),
  honoured('RABBITMQ_ENABLED_PLUGINS RABBITMQ_PLUGINS', 'The log names each plug-in that Compasso does not have.'),
  honoured(
    'RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS RABBITMQ_SERVER_ERL_ARGS RABBITMQ_SERVER_START_ARGS',
    'They may have `-setcookie`, and [Erlang terms](rabbitmq-image.md#files).',
  ),
  honoured(
    'RABBITMQ_ERLANG_COOKIE RABBITMQ_ERLANG_COOKIE_FILE RABBITMQ_ERL_COOKIE RABBITMQ_ERL_COOKIE_FILE',
    'The secret of [a cluster](rabbitmq-image.md#a-cluster).',
  ),
  honoured('RABBITMQ_NODENAME RABBITMQ_NODE_NAME', "This node's name in a list of nodes."),
  honoured('RABBITMQ_CLUSTER_NODE_NAME', 'A container that is to join that node says which `PEERS` it needs.'),
  refused(
    'RABBITMQ_NODE_IP_ADDRESS RABBITMQ_MANAGEMENT_BIND_IP RABBITMQ_MANAGER_BIND_IP',
    'A port listens on every address, unless `BIND_HOST` is set.',
    {
      unless: EVERY_ADDRESS,
    },
  ),
  refused('RABBITMQ_SSL_CERTFILE RABBITMQ_MANAGEMENT_SSL_CERTFILE', ONLY_TLS, { unless: /^false$/, needsTls: true }),
  refused(
    'RABBITMQ_SSL_FAIL_IF_NO_PEER_CERT RABBITMQ_MANAGEMENT_SSL_FAIL_IF_NO_PEER_CERT',
    'No client needs a certificate.',
    { unless: NO },
  ),
  honoured(
    'RABBITMQ_NODE_PORT RABBITMQ_NODE_PORT_NUMBER RABBITMQ_MANAGEMENT_PORT_NUMBER RABBITMQ_MANAGER_PORT_NUMBER',
    FURTHER_PORT,
  ),
  honoured('RABBITMQ_MNESIA_BASE RABBITMQ_MNESIA_DIR', 'A volume that has this folder gets the data.'),
  lacking(
    'RABBITMQ_BASE RABBITMQ_QUORUM_DIR RABBITMQ_STREAM_DIR',
    'The data is in `DATA_DIR`, which must be on a volume.',
    { unless: /^\/var\/lib\/rabbitmq(\/|$)/ },
  ),
  harmless(
    'RABBITMQ_LOG RABBITMQ_LOGS RABBITMQ_LOG_BASE RABBITMQ_DBG',
    'The log goes to the standard output, as `LOG_LEVEL` and `LOG_FORMAT` say.',
  ),
  harmless(
    `RABBITMQ_USE_LONGNAME RABBITMQ_NODE_TYPE RABBITMQ_DIST_PORT RABBITMQ_DISTRIBUTION_BUFFER_SIZE RABBITMQ_CTL_*
    RABBITMQ_FEATURE_FLAGS RABBITMQ_FEATURE_FLAGS_FILE RABBITMQ_FORCE_BOOT RABBITMQ_CLUSTER_REBALANCE*`,
    "They say how RabbitMQ's nodes and tools treat each other.",
  ),
  harmless(
    `RABBITMQ_ALLOW_INPUT RABBITMQ_BOOT_MODULE RABBITMQ_DEFAULT_ALLOC_ARGS RABBITMQ_ENV_LOADED RABBITMQ_HOME
    RABBITMQ_IGNORE_SIGINT RABBITMQ_IGNORE_SIGINT_FLAG RABBITMQ_KEEP_PID_FILE_ON_EXIT RABBITMQ_MAX_NUMBER_OF_*
    RABBITMQ_MAX_OPEN_FILES RABBITMQ_NODE_ONLY RABBITMQ_PID_FILE RABBITMQ_PLUGINS_DIR RABBITMQ_PLUGINS_EXPAND_DIR
    RABBITMQ_SCHEDULER_* RABBITMQ_SCRIPTS_DIR RABBITMQ_SERVER_CODE_PATH RABBITMQ_START_RABBIT RABBITMQ_ULIMIT_NOFILES`,
    'They say how Erlang starts.',
  ),
  harmless('RABBITMQ_PRODUCT_NAME RABBITMQ_PRODUCT_VERSION RABBITMQ_MOTD_FILE', 'They are only labels.'),
]
