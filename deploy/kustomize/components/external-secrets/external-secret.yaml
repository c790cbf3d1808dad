# Supplies the variables to which monitors and channels refer as ${NAME}. With the Helm chart, apply
# this file and set `configSecrets: [parallax-variables]`. Restart the coordinator after a value changes.
apiVersion: external-secrets.io/v1
kind: ExternalSecret
metadata: {name: parallax-variables, namespace: parallax}
spec:
  secretStoreRef: {kind: ClusterSecretStore, name: vault}
  refreshInterval: 1h
  target: {name: parallax-variables}
  data:
    - secretKey: SLACK_URL
      remoteRef: {key: parallax/channels, property: slack-url}
    - secretKey: DOCS_TOKEN
      remoteRef: {key: parallax/monitors, property: docs-token}
