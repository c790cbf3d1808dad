apiVersion: apps/v1
kind: StatefulSet
metadata: {name: parallax-coordinator, namespace: parallax}
spec:
  template:
    spec:
      containers:
        - name: coordinator
          env:
            - {name: PARALLAX_ENDPOINT, value: "mesh.example.com:443"}
            - {name: PARALLAX_EXTERNAL_URL, value: "https://mesh.example.com"}
            - {name: PARALLAX_PUBLIC_URL, value: "https://status.example.com"}
