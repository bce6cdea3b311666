"""The `docker` executor runs a job as a container, through the HTTP API of Docker or Podman."""
