# A mesh that agents elsewhere can join. Replace the ingress component with gateway for the Gateway API.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: parallax
resources: [../../base]
components:
  - ../../components/ingress
  - ../../components/monitoring
  - ../../components/external-secrets
images:
  - {name: parallax-coordinator, newName: registry.example.com/parallax-coordinator}
  - {name: parallax-agent, newName: registry.example.com/parallax-agent}
  - {name: parallax-cli, newName: registry.example.com/parallax-cli}
configMapGenerator:
  - {name: parallax-config, namespace: parallax, behavior: replace, files: [parallax.yaml]}
patches:
  - path: agent.yaml
