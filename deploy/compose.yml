# Three nodes on one machine. README.md has all steps.
name: compasso-nodes

x-node: &node
  image: ${IMAGE:-compasso}
  pull_policy: never
  restart: unless-stopped
  user: '1000:1000'
  read_only: true
  tmpfs: /tmp
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: '3' }
  environment:
    PEERS: node-1,node-2,node-3
    CLUSTER_SECRET: ${CLUSTER_SECRET:?put the output of openssl rand -hex 32 into .env under this name}
    ACCESS: ${ACCESS:-keys}
    KEEP_FALLBACK: ${KEEP_FALLBACK:-}
    AMQP_MANAGEMENT_PORT: 15672
    AMQP_OUTAGE_TIMEOUT_MS: ${AMQP_OUTAGE_TIMEOUT_MS:-}
    AMQP_RABBITMQ_VERSION: ${AMQP_RABBITMQ_VERSION:-}
    AMQP_WITHOUT_TLS: ${AMQP_WITHOUT_TLS:-}
    RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-}
    RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:-}
    RABBITMQ_DEFAULT_VHOST: ${RABBITMQ_DEFAULT_VHOST:-}

# Each node publishes its broker, proxy, listener and console to this machine only.
services:
  node-1:
    <<: *node
    hostname: node-1
    volumes: ['data-1:/data', 'backup:/backup']
    ports: ['127.0.0.1:5555:5555', '127.0.0.1:5558:5558', '127.0.0.1:5672:5672', '127.0.0.1:8080:8080']

  node-2:
    <<: *node
    hostname: node-2
    volumes: ['data-2:/data', 'backup:/backup']
    ports: ['127.0.0.1:5655:5555', '127.0.0.1:5658:5558', '127.0.0.1:5772:5672', '127.0.0.1:8180:8080']

  node-3:
    <<: *node
    hostname: node-3
    volumes: ['data-3:/data', 'backup:/backup']
    ports: ['127.0.0.1:5755:5555', '127.0.0.1:5758:5558', '127.0.0.1:5872:5672', '127.0.0.1:8280:8080']

volumes:
  data-1:
  data-2:
  data-3:
  backup:
