apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-agent, namespace: parallax}
spec:
  template:
    spec:
      containers:
        - name: agent
          env:
            # The cluster's Service network.
            - {name: PARALLAX_ALLOW, value: 10.96.0.0/12}
