# Alerts on expiry dates, contracts, agents and the coordinator. Agents expose some of these metrics
# themselves, without an `agent` label. `agent!=""` selects the coordinator's series for each agent.
#
# In a cluster, all replicas must be in one job. A monitor's series move between replicas, and the
# series of agents, credentials and SLOs move with the leader, so no rule joins on `instance`.
groups:
  - name: parallax-servers
    rules:
      # ACME clients renew when a half or a third of the lifetime is left, so these wait for a quarter.
      - alert: ParallaxCertificateExpires
        expr: |
          (min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 21 * 86400 >= 7 * 86400
          unless on (job, monitor) min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time()
          >= max by (job, monitor) (parallax_probe_tls_cert_lifetime_seconds) / 4
        for: 15m
        labels: { severity: info }
        annotations: &certificate
          summary: "The TLS certificate of {{ $labels.monitor }} expires in {{ $value | humanizeDuration }}"
          description: "Clients will be unable to connect once it expires. Check why it has not been renewed."
          runbook_url: https://runbooks.example.com/ParallaxCertificateExpires.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}
      - alert: ParallaxCertificateExpires
        expr: |
          (min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 7 * 86400
          unless on (job, monitor) min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time()
          >= max by (job, monitor) (parallax_probe_tls_cert_lifetime_seconds) / 4
        for: 15m
        labels: { severity: warning }
        annotations: *certificate

      - alert: ParallaxCredentialExpires
        expr: |
          (min by (job, monitor) (parallax_credential_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 14 * 86400 >= 3 * 86400
        for: 15m
        labels: { severity: info }
        annotations: &credential
          summary: "The monitoring credential for {{ $labels.monitor }} expires in {{ $value | humanizeDuration }}"
          description: "Once it expires, the server will reject probes and Parallax will be unable to detect an outage. Replace the credential."
          runbook_url: https://runbooks.example.com/ParallaxCredentialExpires.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}
      - alert: ParallaxCredentialExpires
        expr: |
          (min by (job, monitor) (parallax_credential_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 3 * 86400
        for: 15m
        labels: { severity: warning }
        annotations: *credential

      - alert: ParallaxContractDrift
        expr: |
          (max by (job, monitor, class) (parallax_schema_drift_active{class=~"breaking|security_relevant"}) == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The tools of {{ $labels.monitor }} no longer match the pinned contract"
          description: "The most severe change is classified as {{ $labels.class }}. Run `parallax contract diff {{ $labels.monitor }}` to list the changes."
          runbook_url: https://runbooks.example.com/ParallaxContractDrift.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

  # Parallax's own open warnings, except those about a fault that another rule reports. The delay
  # lets that rule start first.
  - name: parallax-warnings
    rules:
      # Expiries and the warnings about a verdict always have another rule. The `unless` clauses omit
      # what a verdict, a pinned contract or a budget alert explains. They look back for 15 minutes,
      # because a warning outlasts its fault.
      - alert: ParallaxOpenWarning
        expr: |
          max by (job, monitor, kind, reason) (
            parallax_open_warning{kind!~"availability|expiry"}
            or parallax_open_warning{kind="availability",reason=~"widget_broken|error_result|credential_renewal|latency|loss|bad_address|private_address|no_ipv4|ipv[46]_broken"}
          )
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          unless on (job, monitor, reason) last_over_time(parallax_monitor_reason{reason!=""}[15m])
          unless on (job, monitor, reason) (
            parallax_open_warning{reason=~"loss|bad_address|ipv[46]_broken"}
            and on (job, monitor) (
              last_over_time(ALERTS{alertname=~"Parallax(Regional|Partial)",alertstate="firing"}[15m])
              or last_over_time(ALERTS{alertname="ParallaxDegraded",alertstate="firing"}[15m])
              unless on (job, monitor) last_over_time(parallax_monitor_reason{reason=~"checks|latency|mixed_rollout"}[30m])
            )
          )
          unless on (job, monitor, reason) (
            parallax_open_warning{reason="contract_drift"}
            and on (job, monitor) max_over_time(parallax_schema_drift_active{class=~"breaking|security_relevant"}[15m]) == 1
          )
          unless on (job, monitor, kind) (
            parallax_open_warning{kind="slo"}
            and on (job, monitor) last_over_time(ALERTS{alertname=~"ParallaxErrorBudgetBurns.+"}[15m])
          )
        for: 1m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} has a warning ({{ or $labels.reason $labels.kind }})"
          description: &warning "Run `parallax incident list` to find the warning, and `parallax incident show` to see its cause."
          runbook_url: https://runbooks.example.com/ParallaxOpenWarning.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      # The omitted reasons raise ParallaxAgentSilent, ParallaxAgentWithoutVote, ParallaxAgentSpool
      # and ParallaxChannelFailing.
      - alert: ParallaxOpenWarning
        expr: |
          max by (job, agent, kind, reason) (
            parallax_open_warning{monitor="",reason!~"silent|agent_canaries|spool_in_memory|channel_.+"}
          )
        for: 1m
        keep_firing_for: 1m
        labels: { severity: warning, scope: mesh }
        annotations:
          summary: "{{ with $labels.agent }}Agent {{ . }}{{ else }}Parallax{{ end }} has a warning ({{ or $labels.reason $labels.kind }})"
          description: *warning
          runbook_url: https://runbooks.example.com/ParallaxOpenWarning.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?{{ with $labels.agent }}var-agent={{ . }}{{ end }}

  - name: parallax-agents
    rules:
      - alert: ParallaxAgentSilent
        expr: max by (job, agent, region, provider) (parallax_agent_fault{fault="silent"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} has stopped reporting"
          description: "The coordinator has received nothing from this agent for 5 minutes, so the agent cannot vote. This does not count as a failure of any monitored server."
          runbook_url: https://runbooks.example.com/ParallaxAgentSilent.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent }}

      - alert: ParallaxAgentWithoutVote
        expr: max by (job, agent, region, provider, fault) (parallax_agent_fault{fault=~"self_test|lag"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} may miss outages"
          description: "The agent has had the fault `{{ $labels.fault }}` for 15 minutes. `self_test` means that its own network is failing, and `lag` means that its host is overloaded."
          runbook_url: https://runbooks.example.com/ParallaxAgentWithoutVote.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent }}

      - alert: ParallaxAgentClock
        expr: abs(max by (job, agent, region, provider) (parallax_agent_clock_offset_seconds{agent!=""})) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The clock of agent {{ $labels.agent }} is off by {{ $value | humanizeDuration }}"
          description: "The agent may treat valid certificates and tokens as expired or not yet valid. Check NTP on its host."
          runbook_url: https://runbooks.example.com/ParallaxAgentClock.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent }}

      # The spool holds 256 MiB by default (`spool-bytes`).
      - alert: ParallaxAgentSpool
        expr: |
          max by (job, agent, region, provider) (parallax_agent_spool_in_memory{agent!=""}) == 1
          or max by (job, agent, region, provider) (parallax_agent_spool_bytes{agent!=""}) > 200 * 1024 * 1024
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Agent {{ $labels.agent }} is at risk of losing probe results"
          description: "Its buffer of unsent results (the spool) is nearly full, or is only in memory because the agent cannot write to its disk."
          runbook_url: https://runbooks.example.com/ParallaxAgentSpool.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent }}

      - alert: ParallaxEvidenceLost
        expr: sum by (job, agent, region, provider) (increase(parallax_agent_gap_records_total{agent!=""}[15m])) > 0
        labels: { severity: info }
        annotations:
          summary: "Probe results from agent {{ $labels.agent }} were lost"
          description: "Records lost in the last 15 minutes: about {{ $value | humanize }}. They cannot be recovered. Verdicts are unaffected, but the history has a gap."
          runbook_url: https://runbooks.example.com/ParallaxEvidenceLost.md
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent }}

      # One alert covers all monitors, because the fix is the same for all of them: add an agent.
      - alert: ParallaxWeakQuorum
        expr: count by (job) (max by (job, monitor) (parallax_monitor_independent_witnesses) < 4) > 0
        for: 1h
        labels: { severity: info }
        annotations:
          summary: '{{ $value }} {{ if eq $value 1.0 }}monitor has{{ else }}monitors have{{ end }} fewer than 4 independent agents'
          description: "With so few independent agents, 2 or even 1 can declare an outage instead of the usual 3, so false pages are more likely. Add an agent in another region and at another provider."
          runbook_url: https://runbooks.example.com/ParallaxWeakQuorum.md
          dashboard_url: https://grafana.example.com/d/parallax-agents

  - name: parallax-coordinator
    rules:
      - alert: ParallaxCoordinatorDown
        # Fires for each mesh that was scraped in the last 7 days, or once if no mesh was.
        expr: |
          (max by (job) (last_over_time(parallax_coordinator_store_ok[7d])) unless on (job) parallax_coordinator_store_ok)
          or absent(last_over_time(parallax_coordinator_store_ok[7d]))
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The Parallax coordinator{{ with $labels.job }} (job {{ . }}){{ end }} is down or cannot be scraped"
          description: "Prometheus has had no metrics from the coordinator for 2 minutes, so outages will not raise alerts. Agents continue to probe and buffer their results."
          runbook_url: https://runbooks.example.com/ParallaxCoordinatorDown.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      # A replica that runs but cannot be scraped keeps its monitors, whose alerts then cannot fire.
      - alert: ParallaxReplicaDown
        expr: |
          max by (job, instance) (last_over_time(parallax_coordinator_store_ok[7d]))
          and on (job, instance) up == 0
          and on (job) parallax_coordinator_store_ok
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The coordinator replica {{ $labels.instance }} is down or cannot be scraped"
          description: "If the replica has stopped, the others have taken over its monitors. If only the scrape is failing, outages of its monitors will not raise Prometheus alerts."
          runbook_url: https://runbooks.example.com/ParallaxReplicaDown.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      # A failover takes about 15 s. Only the replicas of a cluster export these gauges.
      - alert: ParallaxShardsUnowned
        expr: 256 - sum by (job) (parallax_cluster_shards) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} of the cluster's 256 shards have no owner that can be scraped"
          description: "Outages of the monitors in these shards will not raise alerts. If all shards are affected, the usual cause is that PostgreSQL is unavailable. Agents continue to probe and buffer their results."
          runbook_url: https://runbooks.example.com/ParallaxShardsUnowned.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxNoLeader
        expr: max by (job) (parallax_cluster_is_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no leader that can be scraped"
          description: "Without a leader, the cluster opens no incidents, sends no notifications and accepts no changes. The usual cause is that PostgreSQL is unavailable."
          runbook_url: https://runbooks.example.com/ParallaxNoLeader.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxReplicaWithoutLease
        expr: max by (job, instance) (parallax_cluster_has_lease) == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The coordinator replica {{ $labels.instance }} has lost its lease"
          description: "The replica cannot reach PostgreSQL and has stopped evaluating. Replicas that can reach it take over the work."
          runbook_url: https://runbooks.example.com/ParallaxReplicaWithoutLease.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxCoordinatorLag
        expr: max by (job) (parallax_coordinator_ingest_lag_seconds) > 30
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Verdicts are delayed by {{ $value | humanizeDuration }}"
          description: "For 5 minutes, the coordinator has been evaluating some probe results more than 30 s after the probe finished. Outage alerts may be late."
          runbook_url: https://runbooks.example.com/ParallaxCoordinatorLag.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      # No incident can open, so this pages. While a cluster also lacks shards, ParallaxShardsUnowned
      # pages instead. Inhibition would not be enough, because that alert starts later.
      - alert: ParallaxStoreRefuses
        expr: |
          max by (job, instance) (parallax_coordinator_store_ok) == 0
          unless on (job) sum by (job) (parallax_cluster_shards) < 256
        for: 1m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The coordinator's store is not accepting writes"
          description: "Verdicts are still evaluated, but no incident opens until writes succeed again, and agents buffer their results. The usual cause is a full disk, and the log has the error."
          runbook_url: https://runbooks.example.com/ParallaxStoreRefuses.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxSeriesDropped
        expr: sum by (job, series) (parallax_coordinator_unexported_monitors) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Metrics are missing for {{ $value }} {{ if eq $value 1.0 }}monitor{{ else }}monitors{{ end }} (series: {{ $labels.series }})'
          description: "The coordinator has reached `--max-exported-series`. `all` means that the monitors have no series and cannot raise Prometheus alerts. `non_paging` means that they can raise only the paging alerts. `phases` means that only their per-phase latencies are missing."
          runbook_url: https://runbooks.example.com/ParallaxSeriesDropped.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxMonitorsDirRefused
        expr: max by (job, instance) (parallax_coordinator_monitors_dir_ok) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The coordinator cannot load the monitor files"
          description: "A file in `--monitors-dir` is invalid or unreadable, so the previous monitors remain in effect. `GET /api/v1/monitors-dir` returns the error."
          runbook_url: https://runbooks.example.com/ParallaxMonitorsDirRefused.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxChannelFailing
        expr: max by (job, channel) (parallax_channel_failing) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Notifications do not reach the channel {{ $labels.channel }}"
          description: "The latest attempt failed, or the channel is disabled. `parallax channel list` shows the service's answer."
          runbook_url: https://runbooks.example.com/ParallaxChannelFailing.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
