# A coordinator with its local agent, from the images of a release.
#
#   docker compose up --detach
#   docker compose run --rm cli ui    # prints a login link
#   docker compose run --rm cli monitor add https://mcp.example.com/mcp

services:
  parallax:
    image: REGISTRY/parallax-coordinator:VERSION
    ports: ["127.0.0.1:${PARALLAX_PORT:-7080}:7080"]
    environment:
      PARALLAX_LOCAL_AGENT: "true"
      PARALLAX_GRPC_LISTEN: 127.0.0.1:7443
      # Plain HTTP is acceptable only because the port is published on the host's loopback.
      PARALLAX_HTTP_LISTEN: 0.0.0.0:7080
      PARALLAX_INSECURE_BIND: "true"
      PARALLAX_EXTERNAL_URL: http://127.0.0.1:${PARALLAX_PORT:-7080}
      # Private networks that monitors and channels may use, such as 172.17.0.1#8000.
      PARALLAX_ALLOW: ${PARALLAX_ALLOW:-}
      PARALLAX_LOG_FORMAT: text
      # The coordinator's own advice on logging in does not apply in a container.
      PARALLAX_LOG: info,rmcp=error,parallax_coordinator::app::next_steps=off
    extra_hosts: ["host.docker.internal:host-gateway"]
    volumes: ["data:/var/lib/parallax"]
    # The CLI waits for the first check.
    healthcheck: {interval: 5s}
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}
    restart: unless-stopped
    # Allows time for pending requests to authorization servers to finish.
    stop_grace_period: 90s
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  cli:
    image: REGISTRY/parallax-cli:VERSION
    # `docker compose up` does not start a service that has a profile.
    profiles: [cli]
    depends_on:
      parallax: {condition: service_healthy}
    network_mode: service:parallax
    environment:
      PARALLAX_API_KEY_FILE: /var/lib/parallax/admin.key
    volumes: ["data:/var/lib/parallax:ro"]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  data:
