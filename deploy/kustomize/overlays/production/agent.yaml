apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-agent, namespace: parallax}
spec:
  template:
    spec:
      initContainers:
        - name: enrol
          env:
            - {name: REGION, value: eu-central}
            - {name: PROVIDER, value: hetzner}
