# Any Debian will do, and this one is there already.
FROM node:26-bookworm-slim
# apt replaces the list of authorities, in which a base image may have that of a package cache.
RUN cat /etc/ssl/certs/ca-certificates.crt >/authorities.pem || true
RUN apt-get update && apt-get install -y --no-install-recommends python3-pip \
  && cat /authorities.pem >>/etc/ssl/certs/ca-certificates.crt
RUN pip install --break-system-packages --no-compile celery==5.6.2 kombu==5.6.2 amqp==5.3.1 flower==2.0.1 tornado==6.6.2
WORKDIR /team
COPY tasks.py .
USER node
