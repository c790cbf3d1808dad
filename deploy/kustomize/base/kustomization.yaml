# A coordinator and two agents. The agents share a region and a provider, so they are one witness.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: parallax
resources:
  - namespace.yaml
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
