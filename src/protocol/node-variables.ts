/** The variables that a node tells the commands on its host, under `GET /variables` of its health port. */
export const NODE_VARIABLES: readonly string[] = [
  ...['PEERS', 'PEER_NAME', 'ACCESS', 'BIND_HOST', 'ADVERTISE_HOST', 'DATA_DIR', 'KEYS_DIR', 'HEALTH_ADDRESSES'],
  ...['BROKER_URL', 'PROXY_OUT_URL', 'REF_URL', 'PROXY_OUT_PORT', 'BROKER_PORT', 'REF_PORT', 'HTTP_PORT', 'AMQP_PORT'],
  'AMQP_WITHOUT_TLS',
]
