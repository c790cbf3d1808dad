#!/bin/sh
# Starts the coordinator of the checkout's compose.yaml. HOST_PORTS lists the ports on the host that
# it may connect to, because the host's address differs between Docker installations.
set -euf

allow=${PARALLAX_ALLOW:-}
for port in $(echo "${HOST_PORTS:-}" | tr , ' '); do
  case $port in
    *[!0-9]* | 0* | ??????*) false ;;
    *) [ "$port" -le 65535 ] ;;
  esac || {
    echo "PARALLAX_HOST_PORTS: \"$port\" is not a port; use a list such as 8000,8001" >&2
    exit 2
  }

  for address in $(getent ahosts host.docker.internal | cut -d ' ' -f 1 | sort -u); do
    allow="$allow,$address#$port"
  done
done

cat << END
Log in:                 docker compose exec parallax parallax ui
Add a server:           docker compose exec parallax parallax monitor add https://mcp.example.com/mcp
A server on this host:  start with PARALLAX_HOST_PORTS=8000, and add http://host.docker.internal:8000/mcp
END

# The coordinator's own advice does not apply in a container.
export PARALLAX_LOG="${PARALLAX_LOG:-info,rmcp=error,parallax_coordinator::app::next_steps=off}"
exec parallax-coordinator --local-agent --allow "$allow" "$@"
