# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: parallax-coordinator
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: coordinator
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: agents}]
    - ports: [{port: api}]
    - ports: [{port: status}]
