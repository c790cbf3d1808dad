# Traffic moves to the new version only after the gate has promoted it on the preview Service.
apiVersion: v1
kind: Service
metadata: {name: docs}
spec:
  selector: {app: docs}
  ports: [{name: http, port: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: docs-canary}
spec:
  selector: {app: docs}
  ports: [{name: http, port: 8080}]
---
apiVersion: argoproj.io/v1alpha1
kind: Rollout
metadata: {name: docs}
spec:
  replicas: 2
  selector:
    matchLabels: {app: docs}
  strategy:
    blueGreen:
      activeService: docs
      previewService: docs-canary
      prePromotionAnalysis:
        templates: [{templateName: parallax}]
        args:
          - {name: monitor, value: docs-canary}
          - {name: hash, valueFrom: {podTemplateHashValue: Latest}}
          - {name: step, value: preview}
  template:
    metadata:
      labels: {app: docs}
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: server
          image: example.com/docs-mcp:1.5.0
          ports: [{containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
