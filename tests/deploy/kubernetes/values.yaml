# The test's mesh. The gates are short, and the agents have no canaries.
config:
  monitors:
    docs:
      url: http://docs.docs.svc:8080/mcp
      interval: 10s
      gate: &gate {interval: 1s, warmup: 1s, for: 5s, max_p95: 5s, error_rate: {acceptable: 0.05, limit: 0.25}}
    docs-canary: {url: "http://docs.docs.svc:8080/mcp", gate: *gate}
  channels:
    ops: {type: webhook, url: "${WEBHOOK_URL}"}
  routes:
    ops: {channels: [ops]}
  status_pages:
    main:
      title: Cluster status
      components: [{name: Docs, monitors: [docs]}]
monitoring: {metricsPort: true}
configSecrets: [variables]
coordinator:
  allow: [10.200.0.0/15]
  settings: |
    max-requests-per-minute = 100000
agent:
  allow: [10.201.0.0/24]
  canaries: []
