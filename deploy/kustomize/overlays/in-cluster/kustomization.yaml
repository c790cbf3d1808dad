# Monitors a server in the same cluster.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: parallax
resources: [../../base]
configMapGenerator:
  - {name: parallax-config, namespace: parallax, behavior: replace, files: [parallax.yaml]}
patches:
  - path: agent.yaml
