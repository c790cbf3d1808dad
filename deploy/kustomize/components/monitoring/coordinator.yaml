apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-coordinator, namespace: parallax}
spec:
  template:
    spec:
      containers:
        - name: coordinator
          env:
            - {name: PARALLAX_METRICS_LISTEN, value: "[::]:9090"}
            - {name: PARALLAX_OPEN_METRICS, value: "true"}
          ports: [{name: metrics, containerPort: 9090}]
---
apiVersion: v1
kind: Service
metadata: {name: parallax, namespace: parallax}
spec:
  ports: [{name: metrics, port: 9090, targetPort: metrics, appProtocol: https}]
