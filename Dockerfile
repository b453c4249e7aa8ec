# Without a command, a container is a node: see docs/operate/one-node.md.
# A command chooses one process of the cluster: ref, broker, proxy, server, client, console, amqp, listener.
# The digest is that of the index for all platforms. SECURITY.md says how to update it.
ARG BASE_IMAGE=node:26.13.1-bookworm-slim@sha256:5df79989ed685e09f0a98019db4cebfb22fb9df1a53c0161664a011f7ff6b0f1
FROM $BASE_IMAGE AS build
WORKDIR /app
# A registry of your own, if you have one; empty means npm's default.
ARG NPM_CONFIG_REGISTRY
# Dependencies first: these layers stay as long as the lock file does. None needs its install script.
COPY package.json package-lock.json .npmrc ./
COPY scripts/prune.mjs scripts/
RUN npm ci --ignore-scripts --omit=dev && node scripts/prune.mjs && mv node_modules production
RUN npm ci --ignore-scripts
COPY tsconfig.json ./
COPY src src
COPY scripts/bundle.mjs scripts/page.mjs scripts/
RUN for project in . src/console/page; do npx tsc -p $project --incremental false || exit; done \
  && node scripts/bundle.mjs && node scripts/page.mjs

FROM $BASE_IMAGE
ENV NODE_ENV=production MALLOC_ARENA_MAX=1 MALLOC_MMAP_THRESHOLD_=2097152 MALLOC_TRIM_THRESHOLD_=33554432
# Probes and scripts that were written for RabbitMQ's images use these.
RUN apt-get update && apt-get install --yes --no-install-recommends ca-certificates curl netcat-openbsd wget \
  && apt-get clean && rm -r /var/lib/apt/lists/*
# For the volume of the same name, which gets this mode: the data's owner can be any user.
RUN mkdir -m 1777 /locks
# For the volumes of the Lab and of the queues' graphs, which only the console can write to.
RUN mkdir -m 777 /lab /graphs
# A node's volumes get this owner and mode, so they also work with --user.
RUN install -d -o 1000 -g 1000 -m 1777 /data /backup /default-data
# A Compose file for RabbitMQ may have `user: rabbitmq`, and a volume at one of these folders.
RUN groupadd -o -g 999 rabbitmq && useradd -r -o -u 999 -g 999 rabbitmq \
  && install -d -o 999 -g 999 -m 1777 /var/lib/rabbitmq /var/lib/rabbitmq/mnesia /var/log/rabbitmq
# Its command may write settings, and its Dockerfile may copy plug-ins. An init container may copy all of that folder.
RUN install -d -o 999 -g 999 /etc/rabbitmq /etc/rabbitmq/conf.d /opt/rabbitmq/plugins && ln -s opt/rabbitmq/plugins /plugins \
  && echo 'Compasso loads no plug-ins of RabbitMQ.' >/plugins/README
# The same for Bitnami's image, whose user is 1001.
RUN install -d -o 1001 -g 0 -m 1777 /bitnami /bitnami/rabbitmq /bitnami/rabbitmq/mnesia /bitnami/rabbitmq/conf \
  && mkdir -p /opt/bitnami/rabbitmq && cd /opt/bitnami/rabbitmq && cp -r /opt/rabbitmq/plugins . \
  && install -d -o 1001 -g 0 -m 1777 .rabbitmq .rabbitmq/mnesia var/lib/rabbitmq var/log/rabbitmq \
  && install -d -o 1001 -g 0 -m 775 plugins etc/rabbitmq sbin
# For a node without a volume of its own. At any other path, this one would hide or compete with the user's.
VOLUME /default-data
# As in RabbitMQ's image, for docker run -P and for GitLab's services.
EXPOSE 5672 15672 15692
# Commands on the host recognise a node's container by this.
LABEL org.opencontainers.image.title=Compasso
HEALTHCHECK --interval=5s --timeout=4s --start-period=5m CMD ["/opt/compasso/scripts/container/health"]
# The program is not in the working folder, over which Bitnami's chart mounts its definitions.
WORKDIR /opt/compasso
COPY package.json LICENSE ./
COPY --from=build /app/production node_modules
COPY --from=build /app/dist/src dist/src
COPY scripts/container.mjs scripts/
COPY scripts/container scripts/container
# A file that was checked out or saved on Windows may have CRLF, with which a script cannot start.
RUN find scripts -type f -exec sed -i 's/\r$//' {} + \
  && mkdir /app && ln -s /opt/compasso/* /app \
  && cp -r scripts/container/bitnami /opt/bitnami/scripts \
  && cd /usr/local/bin && ln -sf /opt/compasso/scripts/container/bin/* . && ln -s rabbitmqadmin rabbitmq-streams \
  && for name in diagnostics queues upgrade; do ln -s rabbitmqctl rabbitmq-$name; done \
  && for home in /opt/rabbitmq /opt/bitnami/rabbitmq; do mkdir -p $home/sbin && ln -s $PWD/rabbitmq* $home/sbin; done
# Charts mount the scripts of their probes into these folders.
ENV PATH=$PATH:/opt/rabbitmq/sbin:/opt/bitnami/rabbitmq/sbin
WORKDIR /app
# Starts as root only to become whoever owns /data, see there.
ENTRYPOINT ["/opt/compasso/scripts/container/run-node", "--max-semi-space-size=16", "--initial-old-space-size=64", "--heap-growing-percent=100", "--no-concurrent-array-buffer-sweeping", "/opt/compasso/scripts/container.mjs"]
