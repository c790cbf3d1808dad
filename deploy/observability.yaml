# Adds Prometheus, Alertmanager and Grafana to compose.yaml, on a network that the agents do not
# share. See docs/operations/install.md for the commands. Ports are published on loopback only.

x-hardened: &hardened
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  networks: [observability]

services:
  coordinator:
    # The API listens on all interfaces so that Prometheus can scrape it. Agents can then reach it
    # too, but they have no API key. Keys are sent unencrypted, but only on the observability network.
    environment:
      PARALLAX_HTTP_LISTEN: 0.0.0.0:7080
      PARALLAX_INSECURE_BIND: "true"
    networks: [observability]

  prometheus:
    <<: *hardened
    image: prom/prometheus:v3.17.0
    ports: ["127.0.0.1:9090:9090"]
    secrets: [prometheus]
    volumes:
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./prometheus/verdicts.rules.yml:/etc/prometheus/parallax/verdicts.rules.yml:ro
      - ./prometheus/budgets.rules.yml:/etc/prometheus/parallax/budgets.rules.yml:ro
      - ./prometheus/mesh.rules.yml:/etc/prometheus/parallax/mesh.rules.yml:ro
      - prometheus:/prometheus
  alertmanager:
    <<: *hardened
    image: prom/alertmanager:v0.35.1
    volumes:
      - ./alertmanager/alertmanager.yml:/etc/alertmanager/alertmanager.yml:ro
      - alertmanager:/alertmanager
  grafana:
    <<: *hardened
    image: grafana/grafana:13.2.5
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/grafana
      # On a read-only root, a failed update unloads the Prometheus plugin.
      GF_PLUGINS_PREINSTALL_AUTO_UPDATE: "false"
    secrets: [grafana]
    tmpfs: [/tmp]
    volumes:
      - grafana:/var/lib/grafana
      - ./compose/datasources.yaml:/etc/grafana/provisioning/datasources/parallax.yaml:ro
      - ./grafana/provisioning/dashboards.yaml:/etc/grafana/provisioning/dashboards/parallax.yaml:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards/parallax:ro

networks:
  observability:

# A service does not start if its secret file is missing.
secrets:
  prometheus: {file: ./secrets/prometheus}
  grafana: {file: ./secrets/grafana}

volumes:
  prometheus:
  alertmanager:
  grafana:
