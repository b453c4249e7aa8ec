# A team's file for rabbitmq:3-management. Only the image of the first service has changed.
services:
  rabbitmq:
    image: ${IMAGE}
    hostname: rabbit
    command: rabbitmq-server
    environment:
      RABBITMQ_DEFAULT_USER: app
      RABBITMQ_DEFAULT_PASS: secret
      RABBITMQ_DEFAULT_VHOST: myvhost
      RABBITMQ_ERLANG_COOKIE: cookie
    volumes: ['rabbitmq:/var/lib/rabbitmq']
    healthcheck:
      test: rabbitmq-diagnostics -q ping
      interval: 1s
      retries: 120

  worker: &celery
    image: ${IMAGE}-celery
    command: celery -A tasks worker --concurrency 1 --prefetch-multiplier 2
    stop_signal: SIGKILL
    environment:
      CELERY_BROKER_URL: amqp://app:secret@rabbitmq:5672/myvhost
      FLOWER_UNAUTHENTICATED_API: 'true'
    depends_on:
      rabbitmq: { condition: service_healthy }

  flower:
    <<: *celery
    command: celery -A tasks flower --broker_api=http://app:secret@rabbitmq:15672/api/
    ports: ['127.0.0.1:${HTTP_HOST_PORT}:5555']

volumes:
  rabbitmq:
