# A release that creates no Secret and no Role. cert-manager can issue `parallax-api`. The coordinator
# has a load balancer for agents, and both components may connect only to port 443.
keys: {existingSecret: parallax-master-keys}
tls: {existingSecret: parallax-api}
existingConfigMap: parallax-monitors
coordinator:
  endpoint: agents.example.com:7443
  settings: |
    retention-hours = 96
expose:
  agents:
    service: {enabled: true}
networkPolicy:
  coordinatorEgress: [{ports: [{port: 443}]}]
  agentEgress: [{ports: [{port: 443}]}]
