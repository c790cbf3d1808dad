apiVersion: v1
kind: Namespace
metadata:
  name: parallax
  labels: {pod-security.kubernetes.io/enforce: restricted}
