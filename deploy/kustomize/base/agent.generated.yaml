# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: parallax-agent
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: agent
    app.kubernetes.io/version: "0.11.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: agent
  policyTypes: [Ingress]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: parallax-agent
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: agent
    app.kubernetes.io/version: "0.11.0"
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: agent
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: parallax-agent
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: agent
    app.kubernetes.io/version: "0.11.0"
spec:
  replicas: 2
  # Agents accept no connections, so this Service does not exist.
  serviceName: parallax-agent
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: agent
  template:
    metadata:
      labels:
        app.kubernetes.io/component: agent
        app.kubernetes.io/instance: parallax
        app.kubernetes.io/name: parallax
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: parallax
              app.kubernetes.io/instance: "parallax"
              app.kubernetes.io/component: agent
      initContainers:
        # Requests a token only if the volume has no identity, so an enrolled agent can start while the
        # coordinator is down.
        - name: enrol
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
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: REGION, value: "cluster"}
            - {name: PROVIDER, value: "cluster"}
            - {name: PARALLAX_API, value: "https://parallax.$(POD_NAMESPACE).svc:8443"}
            - {name: PARALLAX_API_KEY_FILE, value: /etc/parallax/enrolment/key}
            - {name: PARALLAX_API_CA_FILE, value: /etc/parallax/enrolment/ca.crt}
          args:
            - token
            - create
            - --unless-enrolled=/var/lib/parallax/state
            - --save=/run/parallax/token
            - --retry-for=10m
            - --ttl=24h
            - --replace
            - --agent=$(REGION)-$(PROVIDER)-$(POD_NAME)
            - --region=$(REGION)
            - --provider=$(PROVIDER)
            - --endpoint=parallax.$(POD_NAMESPACE).svc:7443
          volumeMounts:
            - {name: data, mountPath: /var/lib/parallax, readOnly: true}
            - {name: token, mountPath: /run/parallax}
            - {name: enrolment, mountPath: /etc/parallax/enrolment, readOnly: true}
      containers:
        - name: agent
          image: parallax-agent:0.11.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: PARALLAX_AGENT_HTTP_LISTEN
              value: 127.0.0.1:9116
            - name: PARALLAX_LOG_FORMAT
              value: json
            - name: PARALLAX_STATE_DIR
              value: /var/lib/parallax/state
            - name: PARALLAX_TOKEN_FILE
              value: /run/parallax/token
          # The listener also serves /probe, so it stays on loopback, where httpGet cannot reach it.
          startupProbe:
            exec: {command: [/usr/bin/parallax-agent, healthcheck]}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: 60
          livenessProbe:
            exec: {command: [/usr/bin/parallax-agent, healthcheck]}
            periodSeconds: 30
            timeoutSeconds: 15
          readinessProbe:
            exec: {command: [/usr/bin/parallax-agent, healthcheck]}
            periodSeconds: 30
            timeoutSeconds: 15
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/parallax}
            - {name: token, mountPath: /run/parallax, readOnly: true}
      volumes:
        - name: token
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: enrolment
          projected:
            defaultMode: 288
            sources:
              - secret: {name: parallax-keys, items: [{key: "admin.key", path: key}]}
              - secret: {name: parallax-tls, items: [{key: "ca.crt", path: ca.crt}]}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
