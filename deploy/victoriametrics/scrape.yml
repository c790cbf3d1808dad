# Example for the -promscrape.config flag of VictoriaMetrics and vmagent.
global:
  scrape_interval: 15s

scrape_configs:
  - job_name: parallax
    # A response above -promscrape.maxScrapeSize (16 MiB by default) is rejected as a whole.
    # `minimal` supports the paging alerts and fits for 10,000 monitors in 4 regions. The other
    # alerts and the dashboards need `standard`. See docs/reference/metrics.md for the sizes.
    params: { detail: [minimal] }
    # A read-only API key. Create it with: parallax key create --name victoriametrics --scope read
    authorization:
      credentials_file: /etc/victoriametrics/parallax/key
    # A local coordinator without TLS. For the packaged one, set `scheme: https` and port 8443.
    static_configs:
      - targets: ["127.0.0.1:7080"]
