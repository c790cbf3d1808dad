# A copy of ../prometheus/prometheus.yml that uses the containers' host names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/parallax/*.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["alertmanager:9093"]

scrape_configs:
  - job_name: parallax
    # This mesh is small, so it scrapes the series of every dashboard panel.
    params: { detail: [full] }
    # Requires Prometheus 3.8 or newer.
    scrape_native_histograms: true
    always_scrape_classic_histograms: true
    authorization:
      credentials_file: /run/secrets/prometheus
    static_configs:
      - targets: ["coordinator:7080"]
