# Example Prometheus configuration that scrapes one coordinator. See docs/guides/dashboards.md.
global:
  scrape_interval: 15s
  # A page can be delayed by up to the scrape interval plus the evaluation interval.
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/parallax/*.rules.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  - job_name: parallax
    # `standard` supports every alert and every dashboard panel. `full` adds the phases of each
    # step. `minimal` supports the paging alerts. See docs/reference/metrics.md for the sizes.
    params: { detail: [standard] }
    # Native histograms are smaller and more precise, and above about 140 monitors only they give
    # accurate percentiles. Up to Prometheus 3.7, pass --enable-feature=native-histograms. From 3.8
    # on, add this setting, which older versions reject:
    #   scrape_native_histograms: true
    # A read-only API key. Create it with: parallax key create --name prometheus --scope read
    authorization:
      credentials_file: /etc/prometheus/parallax/key
    # The target below is a local coordinator without TLS. The packaged one uses TLS on port 8443:
    #   scheme: https
    #   static_configs: [{ targets: ["mesh.example.com:8443"] }]
    static_configs:
      - targets: ["127.0.0.1:7080"]
