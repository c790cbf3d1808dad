uid: parallax-coordinator
title: Parallax / Coordinator
description: Evaluation delay, traffic and resource usage of the coordinator.
panels:
  - title: Store
    description: Whether the store accepts writes. While it does not, verdicts are still evaluated and agents buffer their results.
    kind: stat
    at: [0, 0, 4, 4]
    unit: count
    words: [[0, rejecting writes, red], [1, accepting writes, green]]
    queries: [{ expr: min(parallax_coordinator_store_ok) }]
  - title: Evaluation delay
    description: Longest time between the end of a probe and the evaluation of its result, over the last minute.
    kind: stat
    at: [4, 0, 4, 4]
    unit: seconds
    colours: [[0, green], [10, yellow], [30, red]]
    queries: [{ expr: max(parallax_coordinator_ingest_lag_seconds) }]
  - title: Connected agents
    description: Percentage of enrolled agents that are connected to the coordinator.
    kind: stat
    at: [8, 0, 4, 4]
    unit: share
    colours: [[0, red], [0.5, yellow], [1, green]]
    queries: [{ expr: 'avg(parallax_agent_connected{agent!=""})' }]
  - title: Monitors over the limit
    description: Monitors whose series are omitted because max-exported-series was reached. They can still raise the paging alerts.
    kind: stat
    at: [12, 0, 4, 4]
    unit: count
    colours: [[0, green], [1, red]]
    queries: [{ expr: 'sum(parallax_coordinator_unexported_monitors{series!="phases"})' }]
  - title: Uptime
    description: Time since the coordinator process started. Its counters were reset at that time.
    kind: stat
    at: [16, 0, 4, 4]
    unit: seconds
    queries: [{ expr: time() - max(process_start_time_seconds) }]
  - title: Version
    description: Version of the running coordinator.
    kind: stat
    at: [20, 0, 4, 4]
    unit: count
    named: true
    words: [[0, No data, grey]]
    queries:
      - expr: max by (version) (parallax_build_info)
        but: 'or on () label_replace(vector(0), "version", "No data", "", "")'
        legend: "{{version}}"

  - title: Probe rate
    description: Scheduled probe results received per second, and confirmation probes requested per second after failures.
    kind: lines
    at: [0, 4, 12, 8]
    unit: rate
    queries:
      - { expr: 'sum(rate(parallax_probe_results_total[$__rate_interval]))', legend: scheduled }
      - { expr: 'sum(rate(parallax_coordinator_confirmations_asked_total[$__rate_interval]))', legend: confirmations }
  - title: Rejections
    description: Rejected agent records, API requests and authentication attempts per second. A low rate is normal.
    kind: lines
    at: [12, 4, 12, 8]
    unit: rate
    queries:
      - { expr: 'sum by (reason) (rate(parallax_coordinator_refused_records_total[$__rate_interval]))', legend: "records: {{reason}}" }
      - { expr: 'sum by (reason) (rate(parallax_coordinator_api_rejected_total[$__rate_interval]))', legend: "requests: {{reason}}" }
      - { expr: 'sum(rate(parallax_coordinator_refused_logins_total[$__rate_interval]))', legend: failed logins }
  - title: Memory and disk usage
    description: Resident memory of the process (in a cluster, of the largest replica), and disk space used by raw probe results.
    kind: lines
    at: [0, 12, 8, 8]
    unit: bytes
    queries:
      - { expr: max(process_resident_memory_bytes), legend: memory }
      - { expr: max(parallax_coordinator_evidence_bytes), legend: raw results on disk }
  - title: CPU usage
    description: Number of CPU cores that the coordinator is using. In a cluster, this is the busiest replica.
    kind: lines
    at: [8, 12, 8, 8]
    unit: times
    queries: [{ expr: 'max(rate(process_cpu_seconds_total[$__rate_interval]))', legend: cores }]
  - title: Open file descriptors
    description: Open file descriptors as a percentage of the limit. Each agent and each API client uses one.
    kind: lines
    at: [16, 12, 8, 8]
    unit: share
    queries: [{ expr: max(process_open_fds / process_max_fds), legend: open files }]
