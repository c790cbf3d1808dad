# Records each revision and its health as a deploy. Create the Secret with a key that has the scope `deploy`:
#   kubectl -n flux-system create secret generic parallax --from-literal "headers=Authorization: Bearer $KEY"
apiVersion: notification.toolkit.fluxcd.io/v1beta3
kind: Provider
metadata: {name: parallax, namespace: flux-system}
spec:
  type: generic
  address: https://mesh.example.com/api/v1/hooks/flux?monitor=docs
  secretRef: {name: parallax}
---
apiVersion: notification.toolkit.fluxcd.io/v1beta3
kind: Alert
metadata: {name: parallax, namespace: flux-system}
spec:
  providerRef: {name: parallax}
  eventSeverity: info
  eventSources: [{kind: Kustomization, name: docs}]
