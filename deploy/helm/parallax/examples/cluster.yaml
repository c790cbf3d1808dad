# Three to six coordinator replicas on PostgreSQL. The Secret `parallax-database` holds a URL such as
# postgres://parallax:PASSWORD@db.example.com/parallax?sslmode=verify-full&sslrootcert=/etc/parallax/database-tls/ca.crt
database:
  urlSecret: {name: parallax-database, key: url}
  tlsSecret: parallax-database-ca
coordinator:
  autoscaling: {enabled: true}
  resources:
    requests: {cpu: "1", memory: 1Gi}
monitoring:
  serviceMonitor: {enabled: true}
networkPolicy:
  coordinatorEgress: [{ports: [{port: 443}]}]
