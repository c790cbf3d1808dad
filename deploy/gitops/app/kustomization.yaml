apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: docs
resources: [server.yaml]
components: [../release]
