apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-coordinator, namespace: parallax}
spec:
  template:
    spec:
      containers:
        - name: coordinator
          envFrom: [{secretRef: {name: parallax-variables}}]
