# Routes for the UI and API, status pages and agents. Patch the host names in your overlay.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [routes.generated.yaml]
patches:
  - path: coordinator.yaml
