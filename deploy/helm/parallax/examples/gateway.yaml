# Routes for a Gateway with an HTTPS listener and a TLS listener in Passthrough mode. Only the gateway
# may reach the coordinator from other namespaces.
coordinator:
  endpoint: mesh.example.com:7443
expose:
  kind: Gateway
  api:
    host: mesh.example.com
    parentRefs: [{name: public, namespace: gateway, sectionName: https}]
  status:
    hosts: [status.example.com]
    parentRefs: [{name: public, namespace: gateway, sectionName: https}]
  agents:
    passthrough:
      enabled: true
      parentRefs: [{name: public, namespace: gateway, sectionName: agents}]
networkPolicy:
  apiFrom: &gateway
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: gateway}
  agentsFrom: *gateway
  statusFrom: *gateway
