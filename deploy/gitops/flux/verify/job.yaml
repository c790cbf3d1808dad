# Flux replaces this Job when its version label changes. It has no ttlSecondsAfterFinished, because
# Flux would create a deleted Job again at every reconciliation.
apiVersion: batch/v1
kind: Job
metadata:
  name: docs-verify
spec:
  # The command does its own retries, and its result is final.
  backoffLimit: 0
  # Longer than the probe's wait plus the gate's warm-up and timeout.
  activeDeadlineSeconds: 900
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: verify
          image: parallax-cli:0.11.0
          args:
            - verify
            - http://docs.docs.svc:8080/mcp
            - --monitor=docs
            # monitors.yaml defines the monitor and its gate's rules.
            - --no-register
            - --deploy-actor=flux
            - --gate
          env:
            - name: PARALLAX_VERIFY_VERSION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['app.kubernetes.io/version']"}}
            - {name: PARALLAX_API, value: "https://parallax.parallax.svc:8443"}
            - {name: PARALLAX_API_KEY_FILE, value: /etc/parallax/key}
            - {name: PARALLAX_API_CA_FILE, value: /etc/parallax/ca.crt}
          volumeMounts: [{name: parallax, mountPath: /etc/parallax, readOnly: true}]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
      volumes: [{name: parallax, secret: {secretName: parallax}}]
