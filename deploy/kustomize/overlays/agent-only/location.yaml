apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-agent, namespace: parallax}
spec:
  template:
    spec:
      initContainers:
        - name: enrol
          env:
            - {name: REGION, value: us-east}
            - {name: PROVIDER, value: aws}
            - {name: PARALLAX_API, value: "https://mesh.example.com"}
