# A cluster on one machine: three servers, two agents. Works with docker-compose 1.29 and docker compose v2:
#   docker compose up --detach
#   docker compose exec server-1 cat /cluster/tokens
# Sign in at http://localhost:8080 with the `write` token, or send it as `Authorization: Bearer TOKEN`.
#
# If you ran this file with dkronpy 0.2.0 or older, your jobs are in the containers etcd-1 to etcd-3. First read
# docs/guides/move-from-external-etcd.md.
#
# The first start creates the tokens and the cluster's key. The API is published on 127.0.0.1 only.
#
# Images: DKRON_IMAGE (built here if missing), PYTHON_IMAGE (its base).

x-image: &image
  image: ${DKRON_IMAGE:-dkronpy:local}
  build:
    context: .
    dockerfile: deploy/docker/Dockerfile
    args:
      PYTHON_IMAGE: ${PYTHON_IMAGE:-docker.io/library/python:3.14-slim-bookworm}
  restart: unless-stopped
  stop_grace_period: 30s
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-server: &server
  <<: *image
  depends_on:
    cluster-key: {condition: service_completed_successfully}

x-server-environment: &server-environment
  DKRON_CONFIG: /cluster/dkron.yml
  DKRON_BIND_ADDR: 0.0.0.0
  DKRON_RETRY_JOIN: server-1,server-2,server-3
  DKRON_RETRY_INTERVAL: 2s
  DKRON_SERVER: "true"
  DKRON_BOOTSTRAP_EXPECT: "3"
  DKRON_HTTP_ADDR: 0.0.0.0:8080
  DKRON_HTTP_TOKEN_FILE: ${DKRON_HTTP_TOKEN_FILE:-/cluster/tokens}
  HEALTH_URL: http://127.0.0.1:8080/readiness

services:
  cluster-key:
    <<: *image
    entrypoint:
      - sh
      - -ec
      - |
        if ! command -v etcd >/dev/null; then
            echo 'This image has no etcd: run docker compose build, and see docs/guides/move-from-external-etcd.md.' >&2
            exit 1
        fi
        check-volume /var/lib/dkron
        init-cluster /cluster
        echo 'The API needs a token. To see it, run: docker compose exec server-1 cat /cluster/tokens'
    command: []
    restart: "no"
    network_mode: none
    healthcheck: {disable: true}
    volumes: [cluster:/cluster, server-1:/var/lib/dkron]

  server-1:
    <<: *server
    hostname: server-1
    environment: *server-environment
    ports: ["127.0.0.1:8080:8080"]
    volumes: [cluster:/cluster:ro, server-1:/var/lib/dkron]

  server-2:
    <<: *server
    hostname: server-2
    environment: *server-environment
    ports: ["127.0.0.1:8081:8080"]
    volumes: [cluster:/cluster:ro, server-2:/var/lib/dkron]

  server-3:
    <<: *server
    hostname: server-3
    environment: *server-environment
    ports: ["127.0.0.1:8082:8080"]
    volumes: [cluster:/cluster:ro, server-3:/var/lib/dkron]

  # The agents only dial out, each with a key of its own. They never see the volume `cluster`.
  token-1: &token
    <<: *image
    depends_on: [server-1, server-2, server-3]
    entrypoint: [fetch-join-token]
    command: [agent-1]
    environment:
      API_URL: http://server-1:8080
      API_TOKENS_FILE: ${DKRON_HTTP_TOKEN_FILE:-/cluster/tokens}
      AGENT_URL: http://server-1:6868
      DKRON_TAG: role=worker
    restart: "no"
    healthcheck: {disable: true}
    volumes: [cluster:/cluster:ro, agent-1:/var/lib/dkron]

  agent-1:
    <<: *image
    hostname: agent-1
    depends_on:
      token-1: {condition: service_completed_successfully}
    volumes: [agent-1:/var/lib/dkron]

  token-2:
    <<: *token
    command: [agent-2]
    volumes: [cluster:/cluster:ro, agent-2:/var/lib/dkron]

  agent-2:
    <<: *image
    hostname: agent-2
    depends_on:
      token-2: {condition: service_completed_successfully}
    volumes: [agent-2:/var/lib/dkron]

volumes:
  cluster:
  server-1:
  server-2:
  server-3:
  agent-1:
  agent-2:
