# The dkron image. Build it from the root of the project:
#   docker build -f deploy/docker/Dockerfile -t dkronpy:local .
# PYTHON_IMAGE can be any Debian-like image that has Python 3.14 with its venv module.
ARG PYTHON_IMAGE=docker.io/library/python:3.14-slim-bookworm

FROM ${PYTHON_IMAGE} AS build
WORKDIR /src
COPY requirements.txt requirements-build.txt requirements-dev.txt ./
# Every download is checked against its locked hash. Source packages are built without isolation, because pip would
# fetch their build tools unchecked.
RUN python3 -m venv /opt/dkron \
    && /opt/dkron/bin/pip install --no-cache-dir --require-hashes -r requirements-build.txt \
    && /opt/dkron/bin/pip install --no-cache-dir --require-hashes --no-deps --no-build-isolation -r requirements.txt \
    && python3 -m venv /opt/build \
    && awk '/^[a-z]/ { on = /^(hatch-fancy-pypi-readme|hatchling|packaging|pathspec|pluggy|trove-classifiers)==/ } on && !/#/' \
        requirements-dev.txt >/opt/build/requirements.txt \
    && /opt/build/bin/pip install --no-cache-dir --require-hashes --no-deps -r /opt/build/requirements.txt
COPY . .
# Only the sources of compiled modules are left out. Images that build on this one need pip to add plug-ins, and whole
# packages: pip wouldn't notice that botocore lacks the description of a service.
RUN /opt/build/bin/pip wheel --no-deps --no-build-isolation --wheel-dir /wheels . \
    && /opt/dkron/bin/pip install --no-cache-dir --no-deps --no-index /wheels/*.whl \
    && /opt/dkron/bin/pip check \
    && /opt/dkron/bin/pip uninstall --yes --quiet setuptools wheel \
    && find /opt/dkron/lib -type f \( -name '*.c' -o -name '*.pyx' \) -delete

FROM ${PYTHON_IMAGE}
# tini passes TERM and HUP to the agent and reaps orphaned processes of jobs. Servers run etcd for their store. It only moves
# up by one minor version at a time, so a new base image must not skip one. Dkron's own chart starts /usr/local/bin/dkron.
RUN missing="$(command -v tini >/dev/null || echo tini) $(command -v etcd >/dev/null || echo etcd-server)" \
    && if [ "$missing" != " " ]; then \
        apt-get update && apt-get install --yes --no-install-recommends $missing && rm -rf /var/lib/apt/lists/*; \
    fi \
    && useradd --uid 8946 --user-group --create-home dkron \
    && install --directory --owner dkron --group dkron --mode 0700 /var/lib/dkron /cluster \
    && ln -s /opt/dkron/bin/dkron /usr/local/bin/dkron
COPY --from=build /opt/dkron /opt/dkron
COPY deploy/docker/check-volume deploy/docker/fetch-join-token deploy/docker/init-cluster /usr/local/bin/
ENV PATH=/opt/dkron/bin:$PATH \
    PYTHONUNBUFFERED=1 \
    DKRON_DATA_DIR=/var/lib/dkron \
    HEALTH_URL=http://127.0.0.1:6868/hello
USER dkron
WORKDIR /home/dkron
VOLUME /var/lib/dkron
EXPOSE 8080 8946 8946/udp 6868 7868
# An agent that dials out has no port. Other nodes respond on their RPC port.
# For a server, set HEALTH_URL=http://127.0.0.1:8080/readiness, also if its API has TLS,
# but not if it wants certificates from its callers.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 \
    CMD if [ -d "$DKRON_DATA_DIR/identity" ]; then dkron status --local; \
    else python -c "import os, urllib.request; urllib.request.urlopen(os.environ['HEALTH_URL'], timeout=4)"; fi
ENTRYPOINT ["tini", "--", "dkron"]
CMD ["agent"]
