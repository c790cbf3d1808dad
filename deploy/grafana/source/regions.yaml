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
      - { expr: 'avg by (region) (parallax_monitor_region_state{region=~"$region",state="degraded"})', legend: "{{region}}, partly", dashed: true }
  - title: Probe duration by region (p95)
    description: 95th percentile of the probe duration in each region, across all monitors.
    kind: lines
    at: [12, 0, 12, 9]
    unit: seconds
    queries:
      - { quantile: 0.95, of: parallax_probe_duration_seconds, where: 'region=~"$region"', by: [region], legend: "{{region}}" }
  - title: Round-trip time between regions
    description: Median round-trip time between agents over 5 minutes. Rows are source regions and columns are destination regions. A region with one agent has no path to itself.
    kind: matrix
    at: [0, 9, 12, 9]
    unit: seconds
    colours: [[0, green], [0.2, yellow], [0.4, orange]]
    rows: region
    columns: peer_region
    widths: { 'region\peer_region': 150 }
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
    widths: { 'region\peer_region': 150 }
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
        but: 'or on () label_replace(0 * max(parallax_monitor_region_state{state!="unknown"} == 1), "finding", "all paths", "", "")'
        legend: "{{finding}}"

  - title: Time by region and phase
    description: DNS, connect and TLS time of a probe's first connection, and network and server time of all its requests. Mean of the 5-minute medians of the region's monitors.
    kind: bars
    at: [0, 32, 12, 8]
    unit: seconds
    rows: region
    columns: phase
    order: [dns, connect, tls, network, server]
    queries:
      - { expr: 'avg by (region, phase) (parallax_region_phase_duration_seconds{region=~"$region"})' }
  - title: DNS time by region
    description: Time to resolve the server's name for a probe's first connection. Mean of the 5-minute medians of the region's monitors.
    kind: lines
    at: [12, 32, 6, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="dns"})', legend: "{{region}}" }
  - title: DNS time by region (p95)
    description: Time to resolve the server's name for a probe's first connection. Highest hourly 95th percentile of the region's monitors.
    kind: lines
    at: [18, 32, 6, 8]
    unit: seconds
    queries:
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="dns"})', legend: "{{region}}" }
  - title: Connect time by region
    description: Time to open a probe's first connection, which is about one round trip. Mean of the 5-minute medians of the region's monitors.
    kind: lines
    at: [0, 40, 6, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="connect"})', legend: "{{region}}" }
  - title: Connect time by region (p95)
    description: Time to open a probe's first connection, which is about one round trip. Highest hourly 95th percentile of the region's monitors.
    kind: lines
    at: [6, 40, 6, 8]
    unit: seconds
    queries:
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="connect"})', legend: "{{region}}" }
  - title: TLS time by region
    description: Duration of the TLS handshake of a probe's first connection. Mean of the 5-minute medians of the region's monitors.
    kind: lines
    at: [12, 40, 6, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="tls"})', legend: "{{region}}" }
  - title: TLS time by region (p95)
    description: Duration of the TLS handshake of a probe's first connection. Highest hourly 95th percentile of the region's monitors.
    kind: lines
    at: [18, 40, 6, 8]
    unit: seconds
    queries:
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="tls"})', legend: "{{region}}" }
  - title: Network time by region
    description: One round trip for each request of a probe. Mean of the 5-minute medians of the region's monitors.
    kind: lines
    at: [0, 48, 6, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="network"})', legend: "{{region}}" }
  - title: Network time by region (p95)
    description: One round trip for each request of a probe. Highest hourly 95th percentile of the region's monitors.
    kind: lines
    at: [6, 48, 6, 8]
    unit: seconds
    queries:
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="network"})', legend: "{{region}}" }
  - title: Server time by region
    description: Time that a probe waits for responses, without the network time. Mean of the 5-minute medians of the region's monitors.
    kind: lines
    at: [12, 48, 6, 8]
    unit: seconds
    queries:
      - { expr: 'avg by (region) (parallax_region_phase_duration_seconds{region=~"$region",phase="server"})', legend: "{{region}}" }
  - title: Server time by region (p95)
    description: Time that a probe waits for responses, without the network time. Highest hourly 95th percentile of the region's monitors.
    kind: lines
    at: [18, 48, 6, 8]
    unit: seconds
    queries:
      - { expr: 'max by (region) (parallax_region_phase_duration_p95_seconds{region=~"$region",phase="server"})', legend: "{{region}}" }
