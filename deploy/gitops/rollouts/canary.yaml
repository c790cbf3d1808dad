# A gate follows each step. Without a traffic router, the weights are shares of the Pods.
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
  replicas: 5
  selector:
    matchLabels: {app: docs}
  strategy:
    canary:
      canaryService: docs-canary
      steps:
        - setWeight: 20
        - analysis:
            templates: [{templateName: parallax}]
            args:
              - {name: monitor, value: docs-canary}
              - {name: hash, valueFrom: {podTemplateHashValue: Latest}}
              - {name: step, value: at-20}
        - setWeight: 60
        - analysis:
            templates: [{templateName: parallax}]
            args:
              - {name: monitor, value: docs-canary}
              - {name: hash, valueFrom: {podTemplateHashValue: Latest}}
              - {name: step, value: at-60}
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
