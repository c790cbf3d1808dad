# A mesh behind an ingress controller, with the Prometheus Operator. The variables in `config` come from
# deploy/kustomize/components/external-secrets/external-secret.yaml.
config:
  monitors:
    docs:
      url: https://mcp.example.com/mcp
      headers: {authorization: "Bearer ${DOCS_TOKEN}"}
  channels:
    ops: {type: slack, url: "${SLACK_URL}"}
  routes:
    ops: {channels: [ops]}
  status_pages:
    main:
      title: Example status
      domain: status.example.com
      components: [{name: Docs, monitors: [docs]}]
configSecrets: [parallax-variables]
coordinator:
  endpoint: mesh.example.com:443
  trustedProxies: [10.244.0.0/16]
agent:
  region: eu-central
  provider: hetzner
expose:
  ingressClassName: nginx
  api: {host: mesh.example.com, tlsSecret: mesh-example-com}
  status: {hosts: [status.example.com], tlsSecret: status-example-com}
  agents:
    passthrough: {enabled: true}
monitoring:
  serviceMonitor: {enabled: true}
  rules: {enabled: true}
  dashboards: {enabled: true}
