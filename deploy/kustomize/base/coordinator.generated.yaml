# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: v1
kind: Service
metadata:
  name: parallax
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  selector:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
  ports:
    - {name: api, port: 8443, targetPort: api, appProtocol: https}
    - {name: status, port: 7081, targetPort: status, appProtocol: https}
    - {name: agents, port: 7443, targetPort: agents, appProtocol: tls}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: parallax-coordinator
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: coordinator
    app.kubernetes.io/version: "0.11.0"
spec:
  # The store is embedded, so a second replica would be a separate mesh.
  replicas: 1
  serviceName: parallax
  # With OrderedReady, a rollback would not replace a Pod that never became ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: coordinator
  template:
    metadata:
      labels:
        app.kubernetes.io/component: coordinator
        app.kubernetes.io/instance: parallax
        app.kubernetes.io/name: parallax
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 60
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
        - name: coordinator
          image: parallax-coordinator:0.11.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: PARALLAX_ADMIN_KEY_FILE
              value: /etc/parallax/keys/admin.key
            - name: PARALLAX_DATA_DIR
              value: /var/lib/parallax/data
            - name: PARALLAX_ENDPOINT
              value: parallax.$(POD_NAMESPACE).svc:7443
            - name: PARALLAX_GRPC_LISTEN
              value: '[::]:7443'
            - name: PARALLAX_HTTP_LISTEN
              value: '[::]:8443'
            - name: PARALLAX_HTTP_TLS_CERT
              value: /etc/parallax/tls/tls.crt
            - name: PARALLAX_HTTP_TLS_KEY
              value: /etc/parallax/tls/tls.key
            - name: PARALLAX_LOG_FORMAT
              value: json
            - name: PARALLAX_MONITORS_DIR
              value: /etc/parallax/config
            - name: PARALLAX_PUBLIC_LISTEN
              value: '[::]:7081'
            - name: PARALLAX_SECRETS_KEY_FILE
              value: /etc/parallax/keys/secrets.key
          ports:
            - {name: api, containerPort: 8443}
            - {name: status, containerPort: 7081}
            - {name: agents, containerPort: 7443}
          # Opening a large store and replaying its recent results can take minutes.
          startupProbe:
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: api, scheme: HTTPS}
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/parallax}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/parallax/config, readOnly: true}
            - {name: keys, mountPath: /etc/parallax/keys, readOnly: true}
            - {name: tls, mountPath: /etc/parallax/tls, readOnly: true}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          configMap: {name: parallax-config}
        # 288 is mode 0440.
        - name: keys
          secret: {secretName: parallax-keys, defaultMode: 288}
        - name: tls
          secret: {secretName: parallax-tls, defaultMode: 288}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 20Gi}}
