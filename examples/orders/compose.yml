# A cluster, an order service and three workers: docker compose up --build
name: compasso-orders

include:
  - path: ../../docker-compose.yml
    env_file: cluster.env

x-program: &program
  image: ${IMAGE:-compasso}-orders
  pull_policy: never
  restart: unless-stopped
  init: true
  read_only: true
  cap_drop: [ALL]
  environment:
    KEY_FILE: /secret/key
    PAYMENT_SECONDS: ${PAYMENT_SECONDS:-20}
  depends_on:
    setup: { condition: service_completed_successfully }

services:
  # Runs once at each start. Each program gets a volume that holds only its own key, which the user nobody must read.
  setup:
    image: ${IMAGE:-compasso}
    pull_policy: never
    entrypoint: [sh, -c, 'sh /setup.sh /secrets && chmod 644 /secrets/*/key']
    read_only: true
    cap_drop: [ALL]
    cap_add: [SETUID, SETGID]
    environment:
      ACCESS: keys
      KEYS_DIR: /keys
      BROKER_URL: tcp://broker:5555
      PROXY_OUT_URL: tcp://proxy:5558
    volumes: ['./setup.sh:/setup.sh:ro', 'keys:/keys', 'service-key:/secrets/service', 'worker-key:/secrets/worker']
    depends_on: [broker, server]

  orders:
    <<: *program
    build:
      context: ../..
      dockerfile: examples/orders/Dockerfile
      args:
        BASE_IMAGE: ${BASE_IMAGE:-node:26-bookworm-slim}
    pull_policy: build
    command: [service.py]
    volumes: ['service-key:/secret:ro']

  worker:
    <<: *program
    command: [worker.py]
    volumes: ['worker-key:/secret:ro']
    # Time for a running payment to end.
    stop_grace_period: 30s
    deploy:
      replicas: 3

volumes:
  service-key:
  worker-key:
