# Values for the Parallax chart with the monitors that these examples gate.
config:
  monitors:
    docs:
      url: http://docs.docs.svc:8080/mcp
      gate: {for: 5m}
    # Reaches only the new version, during a blue/green or canary rollout.
    docs-canary:
      url: http://docs-canary.docs.svc:8080/mcp
      gate: {for: 5m, baseline: docs}
agent:
  # The cluster's Service network.
  allow: [10.96.0.0/12]
