# Start the cluster: docker compose up --build
# Add servers while it runs: docker compose up -d --scale server=5 --no-recreate
# With a second broker and a second proxy: docker compose --profile redundant up --build
# With two listeners for RabbitMQ's clients (docs/reference/amqp.md): docker compose --profile amqp up --build
# With a RabbitMQ for those clients instead: docker compose --profile rabbitmq up --build
# Delete all data: docker compose --profile "*" down && docker compose run --rm ref compasso reset
# Variables come from the environment or .env; .env.example lists them, and says which are not for Docker.
#
# Only the ports for clients are open to this machine. The other ports require the cluster's key (docs/operate/security.md).
# Tools that need those ports run inside: docker compose exec ref compasso status
name: compasso

# The cluster's key. The first container makes it.
x-keys: &keys keys:/keys

# If the data folder cannot hold sockets, release 0.5.0 has its locks in TMPDIR, where an upgrade checks them.
x-locks: &locks locks:/locks

# The console orders the Lab's faults here, and the servers read them (docs/reference/lab.md).
x-lab: &lab lab:/lab
x-lab-orders: &lab-orders lab:/lab:ro

# Each container learns from these two whether the cluster has users. It then gives up root, and cannot reach them any more.
x-host-data: &host-data
  type: bind
  source: ${DATA_DIR:-./data}
  target: /root/host/data
  read_only: true
  bind:
    create_host_path: true
x-host-users: &host-users
  type: bind
  source: ${AMQP_DEFINITIONS:-/dev/null}
  target: /root/host/definitions.json
  read_only: true
  bind:
    create_host_path: false

x-process: &process
  # Built once, by the service ref; all services use it.
  image: ${IMAGE:-compasso}
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 10s
  # Docker's init is process 1: it forwards signals to the Compasso process and reaps orphans.
  init: true
  read_only: true
  # The second keeps Docker from making the image's volume, which only a node uses.
  tmpfs: [/tmp, /default-data]
  volumes: [*host-data, *host-users, *keys]
  cap_drop: [ALL]
  # SETUID and SETGID: to become the owner of /data. KILL: so that init, which stays root, can still signal the process.
  cap_add: [SETUID, SETGID, KILL]
  security_opt: ['no-new-privileges:true']
  mem_limit: 512m
  pids_limit: 128
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: '3' }
  healthcheck:
    # Not Node: on a busy machine, starting it in every container took longer than the timeout.
    test:
      - CMD
      - bash
      - -c
      - >-
        exec 3<>/dev/tcp/127.0.0.1/9100
        && printf 'GET /healthz HTTP/1.0\r\nHost: 127.0.0.1:9100\r\n\r\n' >&3
        && read -r _ status _ <&3 && [[ $$status == 200 ]]
    # Docker needs about 30 ms of the container's CPU time to start a check, which matters on a busy machine.
    # But an engine before 27 may wait this long for the first check, and `docker compose up --wait` with it.
    interval: 10s
    timeout: 4s
    retries: 3
    # It ends at the first success. `docker compose up --wait` gives up on a container that takes longer.
    start_period: 5m

x-environment: &environment
  BIND_HOST: 0.0.0.0
  # Clients need no login until a user is defined, so their ports are published on 127.0.0.1 only.
  ACCESS: ${ACCESS:-}
  COMPOSE_HOST_DIR: /root/host
  COMPOSE_HAS_USER: ${RABBITMQ_DEFAULT_USER:+1}${RABBITMQ_DEFAULT_PASS:+1}
  COMPOSE_HAS_DEFINITIONS: ${AMQP_DEFINITIONS:+1}
  KEYS_DIR: /keys
  # The Lab lets whoever reaches the console break servers. Before you publish more widely: docs/reference/lab.md.
  LAB: ${LAB:-1}
  LAB_DIR: /lab
  HTTP_HOSTS: ${HTTP_HOSTS:-}
  BROKER_URL: tcp://broker:5555
  BROKER_BACK_URL: tcp://broker:5556
  PROXY_IN_URL: tcp://proxy:5557
  PROXY_OUT_URL: tcp://proxy:5558
  REF_URL: tcp://ref:5559
  REPLICAS: ${REPLICAS:-3}
  BOTS: ${BOTS:-2}
  BOT_RATE: ${BOT_RATE:-1}
  DATA_DIR: /data
  DATA_MODE: ${DATA_MODE:-}
  LOG_URL: ${LOG_URL:-}
  LOG_CA_FILE: ${LOG_CA_FILE:+/tls/ca.pem}
  LOG_CERT_FILE: ${LOG_CERT_FILE:+/tls/cert.pem}
  LOG_KEY_FILE: ${LOG_KEY_FILE:+/tls/key.pem}
  LISTENER_CERT_FILE: ${LISTENER_CERT_FILE:+/tls/listener-cert.pem}
  LISTENER_KEY_FILE: ${LISTENER_KEY_FILE:+/tls/listener-key.pem}
  REPLICA_ROUTE: ${REPLICA_ROUTE:-}
  REQUEST_TIMEOUT_MS: ${REQUEST_TIMEOUT_MS:-}
  MEMORY_LIMIT: ${MEMORY_LIMIT:-}
  JOBS_IN_MEMORY: ${JOBS_IN_MEMORY:-}
  REDISPATCH_MS: ${REDISPATCH_MS:-}
  BROKER_ROUTES: ${BROKER_ROUTES:-}
  SERVE_NAMES: ${SERVE_NAMES:-}
  PUBLICATION_ENVELOPE: ${PUBLICATION_ENVELOPE:-}
  PUBLICATION_SECONDS: ${PUBLICATION_SECONDS:-}
  SERVICES_DIR: /services
  # For some servers, by rank: CLOCK_SKEW_MS=1:+3000,2:-2000 docker compose up
  CLOCK_SKEW_MS: ${CLOCK_SKEW_MS:-}
  CLOCK_DRIFT_PPM: ${CLOCK_DRIFT_PPM:-}
  LOG_LEVEL: ${LOG_LEVEL:-info}
  LOG_FORMAT: ${LOG_FORMAT:-pretty}
  LOG_TEXTS: ${LOG_TEXTS:-1}
  HOLD_RULES: ${HOLD_RULES:-}
  KEEP_FALLBACK: ${KEEP_FALLBACK:-}
  TZ: ${TZ:-}
  # What this machine sees, for the messages that name it.
  COMPOSE_DATA_DIR: ${DATA_DIR:-./data}
  COMPOSE_HTTP_PORT: ${HTTP_HOST_PORT:-8080}
  COMPOSE_BROKER_PORT: ${BROKER_HOST_PORT:-5555}
  COMPOSE_PROXY_OUT_PORT: ${PROXY_OUT_HOST_PORT:-5558}
  COMPOSE_AMQP_PORT: ${AMQP_HOST_PORT:-5672}

x-data: &data
  type: bind
  source: ${DATA_DIR:-./data}
  target: /data
  bind:
    create_host_path: true

# Docker creates a missing data folder as root. ref then gives it to the owner of this folder of the checkout.
x-checkout: &checkout ./scripts:/checkout:ro

# Your own services: docs/reference/plug-ins.md.
x-plugins: &plugins
  type: bind
  source: ${SERVICES_DIR:-./services}
  target: /services
  read_only: true
  bind:
    create_host_path: false

# The files for a LOG_URL with TLS: docs/operate/engines.md. The owner of the data folder must be able to read them.
x-log-ca: &log-ca
  type: bind
  source: ${LOG_CA_FILE:-/dev/null}
  target: /tls/ca.pem
  read_only: true
  bind:
    create_host_path: false
x-log-cert: &log-cert
  <<: *log-ca
  source: ${LOG_CERT_FILE:-/dev/null}
  target: /tls/cert.pem
x-log-key: &log-key
  <<: *log-ca
  source: ${LOG_KEY_FILE:-/dev/null}
  target: /tls/key.pem

# The files for the listeners' TLS. A listener runs as the owner of its key, or as user 1000 if that is root.
x-listener-cert: &listener-cert
  <<: *log-ca
  source: ${LISTENER_CERT_FILE:-/dev/null}
  target: /tls/listener-cert.pem
x-listener-key: &listener-key
  <<: *log-ca
  source: ${LISTENER_KEY_FILE:-/dev/null}
  target: /tls/listener-key.pem
x-definitions: &definitions
  <<: *log-ca
  source: ${AMQP_DEFINITIONS:-/dev/null}
  target: /definitions.json

# No service waits for another to be healthy, because on a busy machine Compose would give up. Each process waits by itself.
services:
  ref:
    <<: *process
    build:
      context: .
      args:
        # A tag works with a local image too. For production, set the digest that the Dockerfile has.
        BASE_IMAGE: ${BASE_IMAGE:-node:26-bookworm-slim}
        NPM_CONFIG_REGISTRY: ${NPM_CONFIG_REGISTRY:-}
    pull_policy: build
    command: [ref]
    environment: &locking
      <<: *environment
      TMPDIR: /locks
    volumes: [*host-data, *host-users, *keys, *locks, *data, *checkout, *plugins, *log-ca, *log-cert, *log-key]
    # CHOWN: to give away a data folder that Docker has created.
    cap_add: [SETUID, SETGID, KILL, CHOWN]

  broker: &broker
    <<: *process
    command: [broker]
    environment: *environment
    ports: ['127.0.0.1:${BROKER_HOST_PORT:-5555}:5555']

  proxy: &proxy
    <<: *process
    command: [proxy]
    environment: *environment
    ports: ['127.0.0.1:${PROXY_OUT_HOST_PORT:-5558}:5558']

  # These two answer to the names of the first ones too. Servers connect to every address of a name; the console and the
  # bots connect to one, and to the other when that one is gone.
  broker2:
    <<: *broker
    profiles: [redundant]
    networks:
      default: { aliases: [broker] }
    ports: ['127.0.0.1:${BROKER2_HOST_PORT:-5565}:5555']

  proxy2:
    <<: *proxy
    profiles: [redundant]
    networks:
      default: { aliases: [proxy] }
    ports: ['127.0.0.1:${PROXY2_OUT_HOST_PORT:-5568}:5558']

  server:
    <<: *process
    command: [server]
    environment:
      <<: *locking
      # The servers check the logins of native clients.
      AMQP_DEFINITIONS: ${AMQP_DEFINITIONS:+/definitions.json}
      RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-}
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:-}
      RABBITMQ_DEFAULT_VHOST: ${RABBITMQ_DEFAULT_VHOST:-}
    volumes:
      - *host-data
      - *host-users
      - *keys
      - *locks
      - *data
      - *checkout
      - *plugins
      - *lab-orders
      - *log-ca
      - *log-cert
      - *log-key
      - *definitions
    depends_on: [ref]
    deploy:
      replicas: ${REPLICAS:-3}

  console:
    <<: *process
    command: [console]
    volumes: [*host-data, *host-users, *keys, *plugins, *lab, *definitions, 'graphs:/graphs']
    environment:
      <<: *environment
      # The console stores only the history of the queues, and has no access to the servers' data.
      DATA_DIR: /graphs
      HEALTH_ADDRESSES: ref:9100,broker:9100,proxy:9100,gateways:9100,server:9100,client_auto:9100
      HTTP_CORS_ORIGIN: ${HTTP_CORS_ORIGIN:-}
      # Other containers may ask the gateway under this name.
      ADVERTISE_HOST: console
      HTTP_TRUSTED_PROXY: ${HTTP_TRUSTED_PROXY:-}
      # The port is open only to this machine, whose programs come from the address of Docker's bridge.
      HTTP_RATE: ${HTTP_RATE:-0}
      # The listener's users log in here too, unless ACCESS is open.
      AMQP_DEFINITIONS: ${AMQP_DEFINITIONS:+/definitions.json}
      RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-}
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:-}
      RABBITMQ_DEFAULT_VHOST: ${RABBITMQ_DEFAULT_VHOST:-}
    # One name for console, amqp and the listeners, so that the console never looks up a name that does not exist.
    networks: &gateways
      default: { aliases: [gateways] }
    depends_on: [broker, proxy]
    ports: ['127.0.0.1:${HTTP_HOST_PORT:-8080}:8080']

  client_auto:
    <<: *process
    command: [client]
    environment: *environment
    depends_on: [broker, proxy]
    deploy:
      replicas: ${BOTS:-2}

  # One of these two is active, and the other passes its clients on to it. So both ports work.
  listener: &listener
    <<: *process
    profiles: [amqp]
    command: [listener]
    volumes: [*host-data, *host-users, *keys, *plugins, *listener-cert, *listener-key, *definitions]
    environment: &listening
      <<: *environment
      AMQP_PORT: 5672
      # It is not published, because a RabbitMQ on the host may have that port.
      AMQP_MANAGEMENT_PORT: 15672
      CONSOLE_HOST: console
      AMQP_RABBITMQ_VERSION: ${AMQP_RABBITMQ_VERSION:-}
      AMQP_CONSUMER_TIMEOUT_MS: ${AMQP_CONSUMER_TIMEOUT_MS:-}
      AMQP_OUTAGE_TIMEOUT_MS: ${AMQP_OUTAGE_TIMEOUT_MS:-}
      AMQP_WITHOUT_TLS: ${AMQP_WITHOUT_TLS:-}
      AMQP_DEFINITIONS: ${AMQP_DEFINITIONS:+/definitions.json}
      RABBITMQ_DEFAULT_USER: ${RABBITMQ_DEFAULT_USER:-}
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_DEFAULT_PASS:-}
      RABBITMQ_DEFAULT_VHOST: ${RABBITMQ_DEFAULT_VHOST:-}
      SERVER_NAME: listener-1
      ADVERTISE_HOST: listener
    # Messages and buffers may take about 1 GB before clients are held back.
    mem_limit: 2g
    # A standby needs two sockets for each of its 4,096 clients.
    ulimits: { nofile: 16384 }
    networks: *gateways
    depends_on: [broker, proxy]
    ports: ['127.0.0.1:${AMQP_HOST_PORT:-5672}:5672']

  listener2:
    <<: *listener
    environment:
      <<: *listening
      SERVER_NAME: listener-2
      ADVERTISE_HOST: listener2
    ports: ['127.0.0.1:${AMQP2_HOST_PORT:-5673}:5672']

  amqp:
    <<: *process
    profiles: [rabbitmq]
    command: [amqp]
    volumes: [*host-data, *host-users, *keys, *plugins]
    environment:
      <<: *environment
      AMQP_URL: amqp://guest:guest@rabbitmq:5672
    networks: *gateways
    depends_on: [broker, rabbitmq]

  rabbitmq:
    image: rabbitmq:4.2-management
    profiles: [rabbitmq]
    restart: unless-stopped
    # RabbitMQ keeps its data under the name of its host.
    hostname: rabbitmq
    # As root, an early health check could create an Erlang cookie that the server cannot read.
    user: rabbitmq
    volumes: ['rabbitmq:/var/lib/rabbitmq']
    ports:
      - '127.0.0.1:${AMQP_HOST_PORT:-5672}:5672'
      - '127.0.0.1:${RABBITMQ_PAGE_HOST_PORT:-15672}:15672'
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, -q, check_port_listener, '5672']
      interval: 10s
      timeout: 20s
      retries: 3
      start_period: 5m

volumes:
  graphs:
  keys:
  lab:
  locks:
  rabbitmq:
