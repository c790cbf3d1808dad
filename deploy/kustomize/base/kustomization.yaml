# A coordinator and two agents. The agents share a region and a provider, so they are one witness.
#
# Create the namespace first, with `kubectl create -f namespace.yaml`. It is not a resource here,
# because `kubectl delete -k` would delete it, and with it the volume claims and the encryption key.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: parallax
resources:
  - bootstrap.generated.yaml
  - coordinator.generated.yaml
  - networkpolicy.generated.yaml
  - agent.generated.yaml
configMapGenerator:
  # The coordinator watches this ConfigMap, so a change needs no new name and no restart.
  - name: parallax-config
    files: [parallax.yaml]
    options: {disableNameSuffixHash: true}
patches:
  # Lets Argo CD and Flux replace the Job, which cannot be changed in place.
  - patch: |
      apiVersion: batch/v1
      kind: Job
      metadata:
        name: parallax-bootstrap
        namespace: parallax
        annotations:
          argocd.argoproj.io/hook: Sync
          argocd.argoproj.io/hook-delete-policy: BeforeHookCreation
          kustomize.toolkit.fluxcd.io/force: enabled
