# A Debian host with systemd, Node.js and a compiled Compasso, for systemd.test.ts.
ARG IMAGE
ARG BASE_IMAGE=node:26-bookworm-slim
FROM $IMAGE AS compasso

FROM $BASE_IMAGE
RUN apt-get update && apt-get install -y --no-install-recommends systemd
# These would act on the computer that runs the test.
RUN systemctl mask getty.target timers.target systemd-sysctl systemd-binfmt systemd-modules-load systemd-pstore
COPY --from=compasso /opt/compasso /opt/compasso
WORKDIR /opt/compasso
ENV container=docker
STOPSIGNAL SIGRTMIN+3
# systemd must write to the container's own cgroup.
CMD mount -o remount,bind,rw /sys/fs/cgroup/systemd || mount -o remount,bind,rw /sys/fs/cgroup; exec /lib/systemd/systemd
