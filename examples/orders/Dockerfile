# The cluster's base image, which is there already, with Debian's Python. Any image will do in which
# `pip install ./clients/python` has run.
ARG BASE_IMAGE=node:26-bookworm-slim
FROM $BASE_IMAGE
RUN apt-get update \
  && apt-get install -y --no-install-recommends python3-zmq python3-msgpack \
  && rm -rf /var/lib/apt/lists/*
WORKDIR /app
COPY --chown=nobody clients/python/compasso compasso
COPY --chown=nobody examples/orders/*.py ./
USER nobody
ENTRYPOINT ["python3"]
