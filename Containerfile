# actcd in a container: podman build -t actcd . && podman run -p 127.0.0.1:2379:2379 -v actcd:/var/lib/actcd actcd
# Set flags after the image's name, or ETCD_* variables.
ARG PYTHON=3.13

FROM docker.io/library/python:${PYTHON}-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev
COPY . /src
RUN python -m venv /opt/actcd && /opt/actcd/bin/pip install --no-cache-dir --constraint /src/constraints.txt '/src[archive,schemas]'

FROM docker.io/library/python:${PYTHON}-slim
# The base image has no bytecode, and the user cannot write any: each start and health check would compile the library.
RUN python -m compileall -q -x '/(tests?|site-packages)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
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
# With TLS, set ETCDCTL_ENDPOINTS and ETCDCTL_CACERT for this check; with client certificates also ETCDCTL_CERT and ETCDCTL_KEY.
HEALTHCHECK --interval=15s --timeout=10s --start-period=30s CMD ["actcd", "endpoint", "health", "--login-optional"]
ENTRYPOINT ["actcd"]
