# A coordinator and four agents, each agent on its own network. See docs/operations/install.md for the
# commands that start them.
#
#   --profile mesh            start the agents as well as the coordinator
#   --profile cluster         start PostgreSQL and three replicas instead of the coordinator
#   --profile cluster-mesh    start the cluster and four agents of its own
#
# No ports are published. To add agents on other machines, publish port 7443 and set PARALLAX_ENDPOINT
# to the address that they connect to. observability.yaml adds Prometheus, Alertmanager and Grafana.

x-hardened: &hardened
  restart: unless-stopped
  logging: { driver: json-file, options: { max-size: 10m, max-file: "3" } }
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-agent: &agent
  <<: *hardened
  image: ${PARALLAX_IMAGES:-}parallax-agent:${PARALLAX_VERSION}
  profiles: [mesh]
  mem_limit: 256m
  pids_limit: 128
  depends_on:
    coordinator: {condition: service_healthy}

x-cluster: &cluster
  <<: *hardened
  profiles: [cluster, cluster-mesh, cluster-tools]

x-replica: &replica
  <<: *cluster
  image: ${PARALLAX_IMAGES:-}parallax-coordinator:${PARALLAX_VERSION}
  volumes: ["cluster-keys:/run/keys:ro"]
  # Allows time to hand the replica's shards to the others.
  stop_grace_period: 60s
  networks: [eu, us, ap, sa, database]
  mem_limit: 4g
  depends_on:
    cluster-keys: {condition: service_completed_successfully}
    postgres: {condition: service_healthy}

x-replica-settings: &replica-settings
  PARALLAX_DATABASE_URL_FILE: /run/keys/database-url
  PARALLAX_SECRETS_KEY_FILE: /run/keys/secrets.key
  PARALLAX_ADMIN_KEY_FILE: /run/keys/admin.key
  PARALLAX_CLUSTER_LISTEN: 0.0.0.0:7445

# These agents learn the address of every replica, and start with any replica that is running.
x-cluster-agent: &cluster-agent
  <<: *agent
  profiles: [cluster-mesh]
  depends_on: [replica-1, replica-2, replica-3]

services:
  coordinator:
    <<: *hardened
    image: ${PARALLAX_IMAGES:-}parallax-coordinator:${PARALLAX_VERSION}
    profiles: [single, mesh, tools]
    environment:
      PARALLAX_ENDPOINT: ${PARALLAX_ENDPOINT:-coordinator:7443}
    volumes: ["coordinator:/var/lib/parallax"]
    # Allows time for pending requests to authorization servers to finish.
    stop_grace_period: 90s
    networks: [eu, us, ap, sa]
    mem_limit: 4g

  # docker compose run --rm cli status
  cli: &cli
    image: ${PARALLAX_IMAGES:-}parallax-cli:${PARALLAX_VERSION}
    profiles: [tools]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    network_mode: service:coordinator
    environment:
      PARALLAX_API_KEY_FILE: /var/lib/parallax/admin.key
    volumes: ["coordinator:/var/lib/parallax:ro"]

  agent-eu:
    <<: *agent
    networks: [eu]
    volumes: ["agent-eu:/var/lib/parallax", "./secrets/eu:/run/secrets/token:ro,Z"]
  agent-us:
    <<: *agent
    networks: [us]
    volumes: ["agent-us:/var/lib/parallax", "./secrets/us:/run/secrets/token:ro,Z"]
  agent-ap:
    <<: *agent
    networks: [ap]
    volumes: ["agent-ap:/var/lib/parallax", "./secrets/ap:/run/secrets/token:ro,Z"]
  agent-sa:
    <<: *agent
    networks: [sa]
    volumes: ["agent-sa:/var/lib/parallax", "./secrets/sa:/run/secrets/token:ro,Z"]

  # Generates the cluster's keys and the database password at the first start.
  cluster-keys:
    <<: *cluster
    image: &postgres postgres:18.6
    restart: "no"
    cap_add: [CHOWN]
    network_mode: none
    entrypoint: [sh, /keys.sh, /run/keys]
    volumes: ["cluster-keys:/run/keys", "./compose/keys.sh:/keys.sh:ro,Z"]

  postgres:
    <<: *cluster
    image: *postgres
    user: postgres
    environment:
      POSTGRES_USER: parallax
      POSTGRES_PASSWORD_FILE: /run/keys/postgres-password
    volumes: ["postgres:/var/lib/postgresql", "cluster-keys:/run/keys:ro"]
    tmpfs: [/tmp, "/run/postgresql:uid=999,gid=999"]
    shm_size: 256m
    stop_grace_period: 60s
    networks: [database]
    healthcheck:
      # While it creates the database, the image runs a temporary server without a TCP port.
      test: [CMD, pg_isready, --host=127.0.0.1, --username=parallax]
      interval: 2s
      start_period: 120s
    depends_on:
      cluster-keys: {condition: service_completed_successfully}

  replica-1:
    <<: *replica
    environment:
      <<: *replica-settings
      PARALLAX_CLUSTER_ADVERTISE: replica-1:7445
      PARALLAX_ENDPOINT: ${PARALLAX_ENDPOINT:-replica-1:7443}
  replica-2:
    <<: *replica
    environment:
      <<: *replica-settings
      PARALLAX_CLUSTER_ADVERTISE: replica-2:7445
      PARALLAX_ENDPOINT: ${PARALLAX_ENDPOINT:-replica-2:7443}
  replica-3:
    <<: *replica
    environment:
      <<: *replica-settings
      PARALLAX_CLUSTER_ADVERTISE: replica-3:7445
      PARALLAX_ENDPOINT: ${PARALLAX_ENDPOINT:-replica-3:7443}

  # docker compose --profile cluster run --rm cluster-cli status
  cluster-cli:
    <<: *cli
    profiles: [cluster-tools]
    network_mode: service:replica-1
    environment:
      PARALLAX_API_KEY_FILE: /run/keys/admin.key
    volumes: ["cluster-keys:/run/keys:ro"]

  cluster-agent-eu:
    <<: *cluster-agent
    networks: [eu]
    volumes: ["cluster-agent-eu:/var/lib/parallax", "./secrets/cluster-eu:/run/secrets/token:ro,Z"]
  cluster-agent-us:
    <<: *cluster-agent
    networks: [us]
    volumes: ["cluster-agent-us:/var/lib/parallax", "./secrets/cluster-us:/run/secrets/token:ro,Z"]
  cluster-agent-ap:
    <<: *cluster-agent
    networks: [ap]
    volumes: ["cluster-agent-ap:/var/lib/parallax", "./secrets/cluster-ap:/run/secrets/token:ro,Z"]
  cluster-agent-sa:
    <<: *cluster-agent
    networks: [sa]
    volumes: ["cluster-agent-sa:/var/lib/parallax", "./secrets/cluster-sa:/run/secrets/token:ro,Z"]

networks:
  database: {internal: true}
  eu:
  us:
  ap:
  sa:

volumes:
  coordinator:
  agent-eu:
  agent-us:
  agent-ap:
  agent-sa:
  cluster-keys:
  postgres:
  cluster-agent-eu:
  cluster-agent-us:
  cluster-agent-ap:
  cluster-agent-sa:
