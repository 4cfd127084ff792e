# actcd in a container:
#   podman build --format docker -t actcd .
#   podman run -p 127.0.0.1:2379:2379 -v actcd:/var/lib/actcd -e ETCD_ROOT_PASSWORD=... actcd
# Podman's default format has no health check. With Docker, omit --format.
# Set flags after the image's name, or ETCD_* variables. It also replaces etcd's and Bitnami's images (docs/migrating.md).
ARG PYTHON=3.14

FROM docker.io/library/python:${PYTHON}-slim AS build
RUN apt-get update && apt-get install --yes --no-install-recommends gcc libc6-dev
COPY . /src
RUN python -m venv /opt/actcd && /opt/actcd/bin/pip install --no-cache-dir --constraint /src/constraints.txt '/src[archive,schemas]'

FROM docker.io/library/python:${PYTHON}-slim
# The base image has no bytecode, and the user cannot write any: each start and health check would compile the library.
RUN python -m compileall -q -x '/(tests?|site-packages)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/actcd /opt/actcd
# A new named volume gets the owner of its folder in the image, so the usual folders for etcd's data exist. Bitnami's
# are open to the group 0, which a user without a name has.
RUN groupadd --gid 2379 actcd && useradd --system --uid 2379 --gid 2379 --no-create-home actcd \
    && install --directory --owner actcd --mode 700 /var/lib/actcd \
    && install --directory --owner actcd /var/lib/etcd /var/etcd /etcd /etcd-data /etcd_data /data /data.etcd /default.etcd \
    && install --directory --owner actcd --mode 775 /bitnami/etcd /bitnami/etcd/data
# The programs of etcd's and Bitnami's images. actcd acts by the name of the link (actcd/cli/image/programs.py).
RUN mkdir --parents /opt/bitnami/etcd/bin /opt/bitnami/scripts/etcd \
    && for name in etcd etcdctl etcdutl actcd-entrypoint actcd-health; do ln -s /opt/actcd/bin/actcd /usr/local/bin/$name; done \
    && for name in entrypoint run healthcheck; do ln -s /opt/actcd/bin/actcd /opt/bitnami/scripts/etcd/$name.sh; done \
    && ln -s /usr/local/bin/etcd* /opt/bitnami/etcd/bin \
    && ln -s /bin/true /opt/bitnami/scripts/etcd/setup.sh
# ACTCD_IMAGE turns on the image's defaults (config/image.py) and Bitnami's variables.
ENV PATH=/opt/actcd/bin:$PATH ACTCD_IMAGE=1
# A number, so that Kubernetes can see that it is not root.
USER 2379:2379
VOLUME /var/lib/actcd
EXPOSE 2379 2380
# On SIGTERM the member transfers its leadership and stops cleanly.
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=15s --timeout=10s --start-period=30s CMD ["actcd-health"]
ENTRYPOINT ["actcd-entrypoint"]
