# See docs/operations/kubernetes.md.

# Name of the Service and prefix of all other objects. Defaults to RELEASE-parallax, or to the
# release's name if that contains "parallax".
fullnameOverride: ""

image:
  # Prefix of parallax-coordinator, parallax-agent and parallax-cli, such as ghcr.io/example.
  registry: ""
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Monitors, channels, routes, SLOs and status pages, in the format of `parallax apply`. A change takes
# effect without a restart. Write secrets as "${NAME}", and list their Secrets in `configSecrets`.
config:
  monitors: {}
# A ConfigMap with such files, which replaces `config`.
existingConfigMap: ""
# Secrets whose keys become the coordinator's environment variables. They are read at start-up.
configSecrets: []

keys:
  # A Secret with `admin.key` and `secrets.key`. By default, a Job generates FULLNAME-keys once.
  existingSecret: ""

tls:
  # Whether the API, the UI, status pages and metrics use HTTPS. Clients send API keys only over
  # HTTPS, so without it they and the agents' enrolment must go through a proxy that terminates TLS.
  enabled: true
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`, valid for FULLNAME.NAMESPACE.svc. By default, a
  # Job generates FULLNAME-tls once.
  existingSecret: ""
  # More names for the generated certificate. Delete the Secret and upgrade to apply a change.
  extraHosts: []

# With a PostgreSQL database, the coordinator runs as several replicas instead of one Pod with a volume.
database:
  # A Secret with the URL, such as postgres://parallax:PASSWORD@db.example.com/parallax. It must exist
  # before the release does. The chart does not install PostgreSQL. Unless the URL sets `sslmode`, the
  # server needs a certificate from a public CA, or from the CA that `sslrootcert` names.
  urlSecret: {name: "", key: url}
  # A Secret that is mounted at /etc/parallax/database-tls, for the files that the URL names in
  # `sslrootcert`, `sslcert` and `sslkey`.
  tlsSecret: ""
  # What creates and upgrades the schema: a `job` before each install and upgrade, the `replicas` at
  # start-up, or nothing (`manual`), in which case you run `parallax-coordinator migrate` yourself.
  migration: job

coordinator:
  # Set to false to install only agents. They then need `agent.enrolment`.
  enabled: true
  # null means 3 with a database, and 1 without. More than one replica requires a database.
  replicas: null
  # A HorizontalPodAutoscaler, which replaces `replicas` and requires a database. `targetCpu` is the
  # average usage per replica.
  autoscaling: {enabled: false, minReplicas: 3, maxReplicas: 6, targetCpu: 750m}
  # Limits the replicas that node drains evict at a time. Only used with a database.
  podDisruptionBudget: {enabled: true, maxUnavailable: 1}
  # Only used with a database. A constraint without a `labelSelector` selects this release's replicas.
  topologySpreadConstraints:
    - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
    - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  # The HOST:PORT at which agents outside the cluster reach the coordinator.
  endpoint: ""
  # The URLs of the UI and of status pages, for links. They default to the hosts under `expose`.
  externalUrl: ""
  publicUrl: ""
  # Annotations of the Service FULLNAME. Traefik reads its backend's settings from there.
  serviceAnnotations: {}
  # Private networks in which channels, Prometheus and authorization servers may be contacted.
  allow: []
  # Networks of the ingress controller, whose X-Forwarded-For header gives the client's address.
  trustedProxies: []
  # The text of coordinator.toml, for other settings and the [pipelines.NAME] and [push.NAME] tables.
  settings: ""
  # Holds the embedded store. Not used with a database.
  persistence:
    size: 20Gi
    storageClass: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 2Gi}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

agent:
  # All agents of a release have one region and one provider, so they count as ONE witness, however
  # many there are. They share the cluster's network and DNS and fail together. More replicas add
  # availability, not evidence. For a quorum, add agents in other regions at other providers.
  replicas: 2
  # An agent keeps the region, provider, labels and privacy with which it enrolled.
  region: cluster
  provider: cluster
  labels: {}
  # A private agent probes only the monitors that select its region or labels.
  private: false
  # An agent is named PREFIX + its Pod's name. Defaults to "REGION-PROVIDER-". Releases that join one
  # mesh need different names, because a new agent replaces the one that has its name.
  namePrefix: ""
  # Private networks that agents may probe. Add the Service network to monitor servers in the cluster.
  allow: []
  # HOST:PORT addresses for the self-test. null uses five public hosts, and [] disables the self-test.
  canaries: null
  enrolment:
    # The coordinator's HTTPS API. Defaults to this release's.
    api: ""
    # A Secret with an API key that has the scope `agents`. Defaults to this release's admin key.
    # Only the init container mounts it.
    keySecret: {name: "", key: key}
    # A Secret with the CA of `api`, if it is not publicly trusted.
    caSecret: {name: "", key: ca.crt}
    # Instead of the above, a Secret with a single-use token for one replica.
    tokenSecret: {name: "", key: token}
  # Holds the identity, and up to 256 MiB of results while the coordinator is unreachable.
  persistence:
    size: 1Gi
    storageClass: ""
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  podAnnotations: {}
  podLabels: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""

# Annotations of every Pod, including those of the Jobs and of `helm test`. For the same key,
# `coordinator.podAnnotations` and `agent.podAnnotations` take precedence on their own Pods.
podAnnotations: {}

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

expose:
  # Ingress or Gateway. The routes below are created as this kind. The Ingress has HTTPS annotations
  # only for ingress-nginx, which is retired. For Traefik, see examples/traefik.yaml.
  kind: Ingress
  ingressClassName: ""
  # For a Gateway that cannot read the coordinator's CA from a Secret: a ConfigMap with `ca.crt`.
  caConfigMap: ""
  # Whether the API's HTTPRoute has `timeouts`, which turns off the Gateway's request timeout. Set it to
  # false if the Gateway lacks that feature, as on GKE and AWS, and allow responses of over 55 s there.
  routeTimeouts: true
  # The UI and the API. `tlsSecret` and `annotations` apply to an Ingress, `parentRefs` to a Gateway.
  api: {host: "", tlsSecret: "", annotations: {}, parentRefs: []}
  # Public status pages, without the UI or the API. Links use the first host.
  status: {hosts: [], tlsSecret: "", annotations: {}, parentRefs: []}
  # Agents outside the cluster. Use one of the two, and set `coordinator.endpoint`.
  agents:
    # TLS passthrough on a shared port. Agents always send the server name coordinator.parallax.internal.
    passthrough: {enabled: false, annotations: {}, parentRefs: []}
    # A Service of its own, with port 7443.
    service: {enabled: false, type: LoadBalancer, annotations: {}}

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may connect to each port of the coordinator. [] allows all.
  apiFrom: []
  agentsFrom: []
  statusFrom: []
  # The metrics port requires no key.
  metricsFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  # Egress rules. [] allows all. With rules, DNS, the agents' connection to this release's
  # coordinator, and the connections between its replicas remain allowed.
  coordinatorEgress: []
  agentEgress: []
  # Added to `coordinatorEgress` if that has rules and a database is set.
  databaseEgress: [{ports: [{port: 5432}]}]

monitoring:
  # Serves /metrics without a key on port 9090. With several replicas, scrape each Pod.
  metricsPort: false
  # A ServiceMonitor for the Prometheus Operator. It also opens the metrics port. `detail` selects
  # the series: minimal (paging alerts), standard (all alerts) or full (also latencies by phase).
  serviceMonitor: {enabled: false, interval: 15s, detail: standard, labels: {}}
  # The alert rules, as a PrometheusRule. The two URLs are the bases of the links in alerts.
  rules: {enabled: false, labels: {}, grafanaUrl: "", runbookUrl: ""}
  # The dashboards, as ConfigMaps for Grafana's sidecar.
  dashboards: {enabled: false, labels: {grafana_dashboard: "1"}, annotations: {}}
