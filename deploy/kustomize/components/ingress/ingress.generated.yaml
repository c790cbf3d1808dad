# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: parallax-api
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-body-size: 8m
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
spec:
  ingressClassName: nginx
  tls:
    - hosts: ["mesh.example.com"]
      secretName: mesh-example-com
  rules:
    - host: "mesh.example.com"
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: parallax, port: {name: api}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: parallax-status
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
spec:
  ingressClassName: nginx
  tls:
    - hosts: ["status.example.com"]
      secretName: status-example-com
  rules:
    - host: "status.example.com"
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: parallax, port: {name: status}}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: parallax-agents
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
  annotations:
    haproxy.org/ssl-passthrough: "true"
    nginx.ingress.kubernetes.io/ssl-passthrough: "true"
spec:
  ingressClassName: nginx
  rules:
    - host: "coordinator.parallax.internal"
      http:
        paths:
          - path: /
            pathType: Prefix
            backend: {service: {name: parallax, port: {name: agents}}}
