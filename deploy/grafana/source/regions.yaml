uid: parallax-regions
title: Parallax / Regions and peers
description: Network health of the regions and of the paths between agents. Use it to distinguish network problems from server problems.
variables: [{ name: region, many: true }]
panels:
  - title: Failing monitors by region
    description: Percentage of each region's monitors that are failing there. "Partly" counts those that fail for only some of its agents, or are degraded. A rise in one region suggests a network problem, and a rise in all regions suggests server problems.
    kind: lines
    at: [0, 0, 12, 9]
    unit: share
    queries:
      - { expr: 'avg by (region) (parallax_monitor_region_state{region=~"$region",state="failing"})', legend: "{{region}}" }
      - { expr: 'avg by (region) (parallax_monitor_region_state{region=~"$region",state="degraded"})', legend: "{{region}}, partly" }
  - title: Probe duration by region (p95)
    description: 95th percentile of the probe duration in each region, across all monitors.
    kind: lines
    at: [12, 0, 12, 9]
    unit: seconds
    queries:
      - { quantile: 0.95, of: parallax_probe_duration_seconds, where: 'region=~"$region"', by: [region], legend: "{{region}}" }
  - title: Round-trip time between regions
    description: Median round-trip time between agents over 5 minutes. Rows are source regions and columns are destination regions.
    kind: matrix
    at: [0, 9, 12, 9]
    unit: seconds
    colours: [[0, green], [0.2, yellow], [0.4, orange]]
    rows: region
    columns: peer_region
    queries:
      - { expr: 'avg by (region, peer_region) (parallax_peer_rtt_seconds{region=~"$region"})' }
  - title: Packet loss between regions
    description: Percentage of unanswered pings over 5 minutes. If a region's row and column are both red, that region has a network problem.
    kind: matrix
    at: [12, 9, 12, 9]
    unit: share
    colours: [[0, green], [0.01, yellow], [0.05, red]]
    rows: region
    columns: peer_region
    queries:
      - { expr: 'avg by (region, peer_region) (parallax_peer_loss_ratio{region=~"$region"})' }
  - title: Agents unreachable by peers
    description: For each agent, the percentage of its peers that cannot connect to it.
    kind: lines
    at: [0, 18, 24, 8]
    unit: share
    queries:
      - { expr: '1 - avg by (peer) (parallax_peer_connected{peer_region=~"$region"})', legend: "{{peer}}" }

  - title: Network findings
    description: Each row is a symptom that at least one monitor has from a place. The region filter does not apply, because a place can also be a provider, an agent or everywhere.
    kind: timeline
    at: [0, 26, 24, 6]
    unit: count
    words: [[0, no finding, green], [1, open, orange]]
    queries:
      - expr: 'max by (finding) (label_join(parallax_monitor_network_finding, "finding", " ", "symptom", "place"))'
        but: 'or on () label_replace(0 * max(parallax_monitor_state), "finding", "all paths", "", "")'
        legend: "{{finding}}"

  - title: Time by region and phase
    description: DNS, connect and TLS time of a probe's first connection, and network and server time of all its requests. Mean of the 5-minute medians of the region's monitors.
    kind: bars
    at: [0, 32, 8, 8]
    unit: seconds
    rows: region
    columns: phase
    queries:
      - { expr: 'avg by (region, phase) (parallax_region_phase_duration_seconds{region=~"$region"})' }
  - title: DNS time by region
    description: Time to resolve the server's name for a probe's first connection. Mean of the 5-minute medians of the region's monitors, and the highest of their hourly p95.
    kind: lines
    at: [8, 32, 8, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="dns"})', legend: "{{region}}" }
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="dns"})', legend: "{{region}} p95" }
  - title: Connect time by region
    description: Time to open a probe's first connection, which is about one round trip. Mean of the 5-minute medians of the region's monitors, and the highest of their hourly p95.
    kind: lines
    at: [16, 32, 8, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="connect"})', legend: "{{region}}" }
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="connect"})', legend: "{{region}} p95" }
  - title: TLS time by region
    description: Duration of the TLS handshake of a probe's first connection. Mean of the 5-minute medians of the region's monitors, and the highest of their hourly p95.
    kind: lines
    at: [0, 40, 8, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="tls"})', legend: "{{region}}" }
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="tls"})', legend: "{{region}} p95" }
  - title: Network time by region
    description: One round trip for each request of a probe. Mean of the 5-minute medians of the region's monitors, and the highest of their hourly p95.
    kind: lines
    at: [8, 40, 8, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="network"})', legend: "{{region}}" }
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="network"})', legend: "{{region}} p95" }
  - title: Server time by region
    description: Time that a probe waits for responses, without the network time. Mean of the 5-minute medians of the region's monitors, and the highest of their hourly p95.
    kind: lines
    at: [16, 40, 8, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="server"})', legend: "{{region}}" }
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="server"})', legend: "{{region}} p95" }
