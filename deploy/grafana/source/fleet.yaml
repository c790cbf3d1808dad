uid: parallax-fleet
title: Parallax / Fleet
description: Overview of all monitors. Shows which are failing, from which regions and since when.
variables: [{ name: monitor, many: true }]
panels:
  - title: Monitor status by region
    description: Current state of each monitor in each region. A red row indicates a server problem, and a red column indicates a problem with a region or its network. Click a row to open the monitor.
    kind: matrix
    at: [0, 0, 16, 14]
    unit: state
    rows: monitor
    columns: region
    opens: monitor
    queries:
      - { state: parallax_monitor_region_state, where: 'monitor=~"$monitor"', by: [monitor, region] }

  - title: Outages
    description: Monitors that are failing for a quorum of independent witnesses, or for every live agent of a small fleet. This is the only verdict that pages.
    kind: stat
    at: [16, 0, 4, 4]
    unit: count
    colours: [[0, green], [1, red]]
    queries: [{ expr: 'sum(max by (job, monitor) (parallax_monitor_state{monitor=~"$monitor",state="outage"}))' }]
  - title: Impaired
    description: Monitors that fail for some agents, are degraded, deny access to probes or rate-limit them.
    kind: stat
    at: [20, 0, 4, 4]
    unit: count
    colours: [[0, green], [1, orange]]
    queries:
      - expr: 'sum(max by (job, monitor) (parallax_monitor_state{monitor=~"$monitor",state=~"regional|partial|degraded|auth_walled|rate_limited"}))'
  - title: Unknown
    description: Monitors with too little evidence for a verdict. Check the agents rather than the servers.
    kind: stat
    at: [16, 4, 4, 4]
    unit: count
    colours: [[0, green], [1, grey]]
    queries: [{ expr: 'sum(max by (job, monitor) (parallax_monitor_state{monitor=~"$monitor",state="unknown"}))' }]
  - title: Agents with a fault
    description: Agents that are silent, failing their self-test, overloaded or quarantined.
    kind: stat
    at: [20, 4, 4, 4]
    unit: count
    colours: [[0, green], [1, orange]]
    queries: [{ expr: 'sum(max by (job, agent) (parallax_agent_fault{fault!="minority"}))' }]

  - title: Monitor alerts
    description: Alerts about monitors that are firing. Requires the rules in deploy/prometheus.
    kind: table
    at: [16, 8, 8, 6]
    unit: count
    opens: monitor
    queries:
      - expr: 'max by (monitor, alertname, severity) (ALERTS{alertname=~"Parallax.+",alertstate="firing",monitor!=""})'
        hidden: true

  - title: Verdict history
    description: Verdicts of the monitors that had a verdict other than up during the time range. Each point shows the most severe verdict since the previous point. Click a bar to open the monitor.
    kind: timeline
    at: [0, 14, 16, 9]
    unit: state
    opens: monitor
    queries:
      - state: parallax_monitor_state
        where: 'monitor=~"$monitor"'
        by: [monitor]
        legend: "{{monitor}}"
        but: 'and on (monitor) (max_over_time(parallax_monitor_state{monitor=~"$monitor",state!="up"}[$__range] @ end()) == 1)'

  - title: Certificate and credential expiry
    description: Time until each server's TLS certificate expires, and until the credential used to probe it expires. A renewal is overdue with less than a quarter of the certificate's lifetime and less than 21 days left, and urgent if that is less than 7 days.
    kind: table
    at: [0, 23, 12, 8]
    unit: seconds
    opens: monitor
    queries:
      - expr: 'min by (monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds{monitor=~"$monitor"}) - time()'
        legend: certificate
      - expr: >-
          0 * (min by (monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds{monitor=~"$monitor"}) - time()
          >= max by (monitor) (parallax_probe_tls_cert_lifetime_seconds{monitor=~"$monitor"}) / 4)
          or (min by (monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds{monitor=~"$monitor"}) - time() < bool 21 * 86400)
          + (min by (monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds{monitor=~"$monitor"}) - time() < bool 7 * 86400)
        legend: renewal
        unit: count
        words: [[0, on time, green], [1, overdue, yellow], [2, urgent, red]]
      - expr: 'min by (monitor) (parallax_credential_expiry_timestamp_seconds{monitor=~"$monitor"}) - time()'
        legend: credential
        colours: [[0, red], [259200, yellow], [1209600, green]]
  - title: Slowest monitors (p95)
    description: The 10 monitors with the highest 95th percentile probe duration, over a 15-minute window.
    kind: lines
    at: [12, 23, 12, 8]
    unit: seconds
    opens: monitor
    queries:
      - { quantile: 0.95, of: parallax_probe_duration_seconds, where: 'monitor=~"$monitor"', by: [monitor], top: 10, legend: "{{monitor}}" }

  - title: Mesh alerts
    description: Alerts about agents and coordinators that are firing. Requires the rules in deploy/prometheus.
    kind: table
    at: [16, 14, 8, 9]
    unit: count
    queries:
      # A coordinator that is down may be missing from `$job`, so its alert is selected without it.
      - expr: >-
          max by (alertname, agent, job, severity) (ALERTS{alertname=~"Parallax.+",alertstate="firing",monitor=""}
          or {__name__="ALERTS",alertname="ParallaxCoordinatorDown",alertstate="firing"})
        hidden: true
