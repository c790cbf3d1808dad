# One agent that joins a coordinator elsewhere. Create its namespace and Secret first:
#   parallax key create --name us-east --scope agents > key
#   kubectl create namespace parallax
#   kubectl -n parallax create secret generic parallax-enrolment --from-file key
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: parallax
resources: [agent.generated.yaml]
patches:
  - path: location.yaml
