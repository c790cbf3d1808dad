# A release changes the tag. The Jobs read their version from the label, which is an alias of the tag.
# `kustomize edit` replaces the alias with its value, so set both if you use that command.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - name: example.com/docs-mcp
    # The marker lets Flux's image automation set the tag from the ImagePolicy `docs`.
    newTag: &version 1.5.0 # {"$imagepolicy": "flux-system:docs:tag"}
labels:
  - pairs:
      app.kubernetes.io/version: *version
    includeTemplates: true
