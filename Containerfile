# actcd in a container: podman build -t actcd . && podman run -p 127.0.0.1:2379:2379 -v actcd:/var/lib/actcd actcd
# Set flags after the image's name, or ETCD_* variables.
ARG PYTHON=3.13

FROM docker.io/library/python:${PYTHON}-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev
COPY . /src
RUN python -m venv /opt/actcd && /opt/actcd/bin/pip install --no-cache-dir --constraint /src/constraints.txt '/src[archive]'

FROM docker.io/library/python:${PYTHON}-slim
COPY --from=build /opt/actcd /opt/actcd
RUN groupadd --gid 2379 actcd && useradd --system --uid 2379 --gid 2379 --no-create-home actcd \
    && install --directory --owner actcd --mode 700 /var/lib/actcd
ENV PATH=/opt/actcd/bin:$PATH \
    ETCD_DATA_DIR=/var/lib/actcd \
    ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 \
    ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379
# A number, so that Kubernetes can see that it is not root.
USER 2379:2379
VOLUME /var/lib/actcd
EXPOSE 2379 2380
# On SIGTERM the member transfers its leadership and stops cleanly.
STOPSIGNAL SIGTERM
# If clients need certificates, set ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY for this check.
HEALTHCHECK --interval=15s --timeout=10s --start-period=30s CMD ["actcd", "endpoint", "health"]
ENTRYPOINT ["actcd"]
