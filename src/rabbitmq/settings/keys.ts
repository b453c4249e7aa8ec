/**
 * Sorts every key of rabbitmq.conf that RabbitMQ 3.8 to 4.4 and their plug-ins have. The first row that
 * matches counts.
 */
import {
  EVERY_ADDRESS,
  FURTHER_PORT,
  harmless,
  honoured,
  lacking,
  ONLY_TLS,
  PORT_ON_EVERY_ADDRESS,
  type Row,
  refused,
} from './rows.ts'

const OFF = { unless: /^false$/ }
const ON = { unless: /^true$/ }

const LOGINS: readonly Row[] = [
  honoured('default_user', 'The name of the first user.', { variable: 'RABBITMQ_DEFAULT_USER' }),
  honoured('default_pass', "That user's password.", { variable: 'RABBITMQ_DEFAULT_PASS' }),
  honoured('default_vhost', "That user's virtual host.", { variable: 'RABBITMQ_DEFAULT_VHOST' }),
  honoured(
    'default_user_tags.$tag default_permissions.configure default_permissions.write default_permissions.read',
    "That user's tags and permissions. To restrict `guest`, name it in `default_user`.",
  ),
  honoured(
    `default_users.$name.password default_users.$name.tags default_users.$name.vhost_pattern
    default_users.$name.configure default_users.$name.write default_users.$name.read`,
    'Further users, in the virtual hosts of the variables and the definitions file.',
  ),
  honoured('load_definitions definitions.local.path management.load_definitions', 'One definitions file.', {
    variable: 'AMQP_DEFINITIONS',
  }),
  refused('definitions.import_backend', 'Definitions come only from a local file.', { unless: /local(_filesystem)?$/ }),
  harmless(
    'definitions.https.url definitions.tls.* definitions.skip_if_unchanged definitions.hashing.algorithm',
    'They say how RabbitMQ fetches definitions.',
  ),
  refused('auth_backends.*', 'The only back end is the internal one, which must be among them.', {
    unless: /^(rabbit_auth_backend_)?internal$/,
    alternatives: /^auth_backends\.\w+$/,
  }),
  refused('http_dispatch.auth_backends.*', 'Only the internal users can log in over HTTP.', {
    unless: /^(rabbit_auth_backend_)?internal$/,
    alternatives: /^http_dispatch\.auth_backends\.\w+$/,
  }),
  refused('auth_mechanisms.$name', 'The only mechanisms are `PLAIN` and `AMQPLAIN`, one of which must be among them.', {
    unless: /^(AMQ)?PLAIN$/,
    alternatives: /^auth_mechanisms\./,
  }),
  refused(
    'loopback_users.$user',
    'A user can log in from every address. If no `guest` is defined, that name is accepted here, and never logs in.',
    OFF,
  ),
  refused('loopback_users', 'Its only value is `none`.', { unless: /^none$/ }),
  lacking('anonymous_login_user anonymous_login_pass', 'Nobody can log in with `ANONYMOUS`.', { unless: /^none$/ }),
  lacking('credential_validator.*', 'A new password need not have any length or form.'),
  harmless('password_hashing_module', "A hash's length shows its algorithm."),
  harmless('ssl_cert_login_*', 'They apply only to the mechanism `EXTERNAL`, which is refused.'),
]

const MESSAGES: readonly Row[] = [
  honoured(
    'default_queue_type',
    '`classic` or `quorum`, for new queues of the virtual hosts that have no default type of their own.',
  ),
  honoured('consumer_timeout', 'The time limit for acks, up to 11 days.', { variable: 'AMQP_CONSUMER_TIMEOUT_MS' }),
  lacking('consumer_timeout_response', 'A missed time limit closes the channel.', { unless: /^close_channel$/ }),
  honoured('max_message_size', 'The size of the largest body, up to 16 MiB.'),
  honoured('heartbeat', 'The interval that the listener proposes to its clients.'),
  lacking('default_policies.operator.$id.max_length_bytes', 'No queue is limited by its bytes.'),
  harmless(
    'default_policies.operator.$id.max_in_memory_* default_policies.operator.$id.classic_queues.*',
    'They say how RabbitMQ stores a queue.',
  ),
  honoured(
    'default_policies.operator.$id.*',
    'Operator policies, in the virtual hosts of the variables and the definitions file. Where they could delete messages that were stored without them, the log says that they have no effect.',
  ),
  lacking('message_interceptors.*', 'No timestamp or name of a node is added to a message.'),
  lacking(
    'quorum_queue.property_equivalence.relaxed_checks_on_redeclaration',
    'A declaration that names another type than that of its queue gets 406.',
    OFF,
  ),
  lacking('queue_types.classic.enabled queue_types.quorum.enabled', 'Clients can declare both types of queue.', ON),
  harmless(
    'queue_types.stream.enabled exchange_types.local_random.enabled stream.* session_max_per_connection link_max_per_session sole_connection.*',
    'Streams, that exchange and AMQP 1.0 are refused by name.',
  ),
  lacking('deprecated_features.permit.$name', 'No feature can be turned off.', ON),
  lacking('log.exchange', 'The log is published to no exchange.', OFF),
  lacking(
    `channel_max channel_max_per_node consumer_max_per_channel connection_max ranch_connection_max frame_max vhost_max
    cluster_exchange_limit cluster_queue_limit default_limits.* runtime_parameters.* max_connections
    max_channels_per_connection channel_tx_message_max policies.max_* management.polling_consumer.*`,
    "Compasso's own limits apply instead.",
  ),
  lacking(
    'vm_memory_high_watermark.* total_memory_available_override_value disk_free_limit.*',
    "Publishers are blocked at Compasso's own limits of memory and disk.",
  ),
]

const PORTS: readonly Row[] = [
  refused('listeners.tcp management.listener.ssl', ONLY_TLS, { ...OFF, needsTls: true }),
  refused('management.ssl.port management.listeners.ssl.$name', 'Without a plain port, the API takes only TLS.', {
    needsTls: true,
  }),
  refused(
    'listeners.tcp.$name management.listeners.tcp.$name',
    `A port listens on every address, unless \`BIND_HOST\` is set. ${FURTHER_PORT}`,
    {
      unless: PORT_ON_EVERY_ADDRESS,
    },
  ),
  refused(
    'management.tcp.ip management.ssl.ip management.listener.ip',
    'The management port listens on the same addresses as the AMQP port.',
    { unless: EVERY_ADDRESS },
  ),
  refused(
    'ssl_options.fail_if_no_peer_cert management.ssl.fail_if_no_peer_cert management.listener.ssl_opts.fail_if_no_peer_cert',
    'No client needs a certificate.',
    OFF,
  ),
  lacking(
    'ssl_options.verify management.ssl.verify management.listener.ssl_opts.verify',
    "No client's certificate is checked.",
    { unless: /^verify_none$/ },
  ),
  honoured('listeners.ssl.$name', 'With `LISTENER_CERT_FILE`, the port is opened, and then none is without TLS.'),
  honoured('management.tcp.port management.listener.port', FURTHER_PORT),
  lacking('proxy_protocol', 'A connection that begins with the PROXY protocol is closed.', OFF),
  harmless(
    `listeners.ssl ssl_options ssl_options.* ssl_allow_poodle_attack ssl_handshake_timeout management.ssl.*
    management.listener.ssl_opts management.listener.ssl_opts.*`,
    "TLS has Node's defaults, and the files of `LISTENER_CERT_FILE` and `LISTENER_KEY_FILE`.",
  ),
  harmless(
    `tcp_listen_options tcp_listen_options.* num_acceptors.* socket_writer.gc_threshold handshake_timeout
    initial_frame_max reverse_dns_lookups listeners.startup_delay`,
    'They tune sockets.',
  ),
]

const MANAGEMENT: readonly Row[] = [
  refused('management.disable_basic_auth', 'The management API takes passwords.', OFF),
  lacking('management.oauth_enabled management.oauth_disable_basic_auth', 'The console takes only passwords.', OFF),
  lacking('management.path_prefix', 'The management API is at `/api`.', { unless: /^\/$/ }),
  lacking('management.cors.*', "No other site's page may call the management API."),
  lacking('management.login_session_timeout', 'A login to the console lasts 8 hours.'),
  lacking(
    'management.restrictions.operator_policy_changes.disabled',
    'An administrator can change the operator policies that are not in a file.',
    OFF,
  ),
  harmless(
    `management.oauth_* management.restrictions.quorum_queue_replica_operations.disabled
    management.require_auth_for_api_reference management.enable_uaa management.uaa_*
    management.credential_encryption_secret management.definitions.*`,
    'They are about pages and routes that Compasso does not have.',
  ),
  harmless(
    `management.tcp.compress management.tcp.*_timeout management.tcp.max_* management.listener.server.*
    management.http.* management.http_log_dir http_dispatch.access_log_dir
    management.csp.policy management.hsts.policy management.headers.* management.delegate_count
    management.db_cache_multiplier`,
    "They tune RabbitMQ's HTTP server.",
  ),
  harmless(
    `management.disable_stats management.enable_queue_totals management.rates_mode
    management.sample_retention_policies.* management_agent.* collect_statistics collect_statistics_interval`,
    'They say which statistics RabbitMQ keeps.',
  ),
]

const PROMETHEUS: readonly Row[] = [
  honoured(
    `prometheus.tcp.port prometheus.tcp.listener prometheus.listeners.tcp.$name prometheus.return_per_object_metrics
    prometheus.authentication.enabled`,
    'They set the port of the [metrics](prometheus.md), their detail, and who may read them.',
  ),
  honoured('prometheus.tcp.ip', 'With one address, that port stays closed.'),
  lacking('prometheus.ssl.port prometheus.listeners.ssl.$name', 'The port of the metrics has no TLS.'),
  lacking('prometheus.path', 'The metrics are at `/metrics`.', { unless: /^\/?metrics$/ }),
  lacking('prometheus.filter_aggregated_queue_metrics_pattern', 'The totals count all queues.'),
  harmless(
    'prometheus.tcp.compress prometheus.tcp.*_timeout prometheus.tcp.max_* prometheus.ssl.*',
    "They tune RabbitMQ's HTTP server.",
  ),
]

const CLUSTER: readonly Row[] = [
  honoured(
    `cluster_formation.classic_config.nodes.$node cluster_formation.peer_discovery_backend cluster_formation.dns.hostname
    cluster_formation.target_cluster_size_hint cluster_formation.k8s.ordinal_start cluster_formation.k8s.seed_node
    cluster_formation.k8s.service_name cluster_formation.k8s.host cluster_formation.k8s.port cluster_formation.k8s.scheme
    cluster_formation.k8s.token_path cluster_formation.k8s.cert_path cluster_formation.k8s.namespace_path`,
    'The containers [form a cluster](rabbitmq-image.md#a-cluster), or say which `PEERS` they need.',
  ),
  harmless(
    `cluster_formation.k8s.* cluster_formation.consul.* cluster_formation.etcd.* cluster_formation.aws.*
    cluster_formation.proxy.* cluster_formation.node_* cluster_formation.discovery_retry_* cluster_formation.lock_*
    cluster_formation.internal_lock_retries cluster_formation.randomized_* cluster_formation.registration.enabled
    consumer_disconnected_timeout cluster_partition_handling cluster_partition_handling.* cluster_keepalive_interval net_ticktime
    distribution.* metadata_store.* mnesia_table_loading_* prevent_startup_if_node_was_reset`,
    "They say how RabbitMQ's nodes find and treat each other. In Compasso, a majority goes on.",
  ),
  harmless(
    `queue_master_locator queue_leader_locator mirroring_sync_* quorum_queue.initial_cluster_size quorum_queue.member_placement_tag
    quorum_queue.continuous_membership_reconciliation.*`,
    'They say where a queue is. Every node has every replicated queue.',
  ),
]

const RUNTIME: readonly Row[] = [
  harmless(
    `raft.* quorum_queue.* classic_queue.default_version
    queue_index_embed_msgs_below message_store_shutdown_timeout vhost_restart_strategy`,
    "They tune RabbitMQ's storage.",
  ),
  harmless(
    `erlang.K hipe_compile background_gc_* channel_interceptor.* delegate_count default_worker_pool_size sysmon_handler.*
    memory_monitor_interval vm_memory_calculation_strategy vm_memory_high_watermark_paging_ratio`,
    'They tune Erlang.',
  ),
  harmless('log.*', 'The log goes to the standard output, as `LOG_LEVEL` and `LOG_FORMAT` say.'),
  harmless('cluster_name cluster_tags.$tag node_tags.$tag product.* motd_file', 'They are only labels.'),
]

const PLUGINS: readonly Row[] = [
  lacking(
    `mqtt.* web_mqtt.* stomp.* web_stomp.* amqp1_0.* auth_cache.* auth_http.* auth_ldap.* auth_oauth2.* trust_store.*
    federation.* shovel.* amqp_client.* amqp10_client.* event_exchange.* tracing.* aws.*`,
    'It is for a plug-in that Compasso does not have.',
  ),
]

export const KEYS: readonly Row[] = [LOGINS, MESSAGES, PORTS, MANAGEMENT, PROMETHEUS, CLUSTER, RUNTIME, PLUGINS].flat()
