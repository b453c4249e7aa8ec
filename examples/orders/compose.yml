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
    BROKER_URL: tcp://broker:5555
    PAYMENT_SECONDS: ${PAYMENT_SECONDS:-20}
  depends_on: [broker]

services:
  orders:
    <<: *program
    build:
      context: ../..
      dockerfile: examples/orders/Dockerfile
      args:
        BASE_IMAGE: ${BASE_IMAGE:-node:24-bookworm-slim}
    pull_policy: build
    command: [service.py]

  worker:
    <<: *program
    command: [worker.py]
    # Time for a running payment to end.
    stop_grace_period: 30s
    deploy:
      replicas: 3
