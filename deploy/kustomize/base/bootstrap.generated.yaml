# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: parallax-bootstrap
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: bootstrap
    app.kubernetes.io/version: "0.11.0"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: parallax-bootstrap
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: bootstrap
    app.kubernetes.io/version: "0.11.0"
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: parallax-bootstrap
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: bootstrap
    app.kubernetes.io/version: "0.11.0"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: parallax-bootstrap}
subjects:
  - {kind: ServiceAccount, name: parallax-bootstrap, namespace: "parallax"}
---
# Generates the Secrets that do not exist yet. They belong to no release, so they outlive it.
apiVersion: batch/v1
kind: Job
metadata:
  name: parallax-bootstrap
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: bootstrap
    app.kubernetes.io/version: "0.11.0"
spec:
  backoffLimit: 3
  activeDeadlineSeconds: 300
  # A Job cannot be changed, so a finished one must not remain for the next `kubectl apply`.
  ttlSecondsAfterFinished: 300
  template:
    metadata:
      labels:
        app.kubernetes.io/name: parallax
        app.kubernetes.io/instance: "parallax"
        app.kubernetes.io/component: bootstrap
    spec:
      restartPolicy: Never
      serviceAccountName: parallax-bootstrap
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: bootstrap
          image: parallax-cli:0.11.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          args:
            - key
            - bootstrap
            - --keys-secret=parallax-keys
            - --tls-secret=parallax-tls
            - --host=parallax.$(POD_NAMESPACE).svc
            - --host=parallax.$(POD_NAMESPACE).svc.cluster.local
            - --host=parallax.$(POD_NAMESPACE)
            - --host=parallax
            - --host=localhost
            - --host=127.0.0.1
