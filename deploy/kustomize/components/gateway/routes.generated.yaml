# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: parallax-api
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  targetRefs: [{group: "", kind: Service, name: parallax, sectionName: api}]
  validation:
    hostname: parallax
    caCertificateRefs: [{group: "", kind: Secret, name: parallax-tls}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  name: parallax-status
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  targetRefs: [{group: "", kind: Service, name: parallax, sectionName: status}]
  validation:
    hostname: parallax
    caCertificateRefs: [{group: "", kind: Secret, name: parallax-tls}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: parallax-api
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  parentRefs: [{"name":"public","namespace":"gateway","sectionName":"https"}]
  hostnames: ["mesh.example.com"]
  rules:
    - backendRefs: [{name: parallax, port: 8443}]
      # Event streams and long polls must outlast the gateway's default timeout.
      timeouts: {request: 0s}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: parallax-status
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  parentRefs: [{"name":"public","namespace":"gateway","sectionName":"https"}]
  hostnames: ["status.example.com"]
  rules:
    - backendRefs: [{name: parallax, port: 7081}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: parallax-agents
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  parentRefs: [{"name":"public","namespace":"gateway","sectionName":"agents"}]
  hostnames: ["coordinator.parallax.internal"]
  rules:
    - backendRefs: [{name: parallax, port: 7443}]
