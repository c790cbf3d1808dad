# Records each applied change as a deploy, and reports the health. notification-controller 1.8.0 to 1.8.3
# drop the event that ends a successful run, so use another version.
# Create the Secret with a key that has the scope `deploy`:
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
