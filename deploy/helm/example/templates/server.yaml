apiVersion: v1
kind: Service
metadata: {name: {{ quote .Release.Name }} }
spec:
  selector: {app: {{ quote .Release.Name }} }
  ports: [{name: http, port: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ quote .Release.Name }} }
spec:
  selector:
    matchLabels: {app: {{ quote .Release.Name }} }
  template:
    metadata:
      labels: {app: {{ quote .Release.Name }} }
    spec:
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: server
          image: "{{ .Values.image }}:{{ .Values.tag }}"
          ports: [{containerPort: 8080}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
