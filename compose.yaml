# A coordinator with its local agent, compiled from this checkout. See docs/operations/docker.md.
#
#   docker compose up
#   docker compose exec parallax parallax ui    # prints a login link

services:
  parallax:
    build:
      context: .
      args:
        PROFILE: ${PARALLAX_PROFILE:-release}
    ports: ["127.0.0.1:${PARALLAX_PORT:-7080}:7080"]
    environment:
      # Plain HTTP is acceptable only because the port is published on the host's loopback.
      PARALLAX_HTTP_LISTEN: 0.0.0.0:7080
      PARALLAX_INSECURE_BIND: "true"
      PARALLAX_EXTERNAL_URL: http://127.0.0.1:${PARALLAX_PORT:-7080}
      PARALLAX_ALLOW: ${PARALLAX_ALLOW:-}
      HOST_PORTS: ${PARALLAX_HOST_PORTS:-}
    extra_hosts: ["host.docker.internal:host-gateway"]
    volumes: ["data:/var/lib/parallax"]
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

volumes:
  data:
