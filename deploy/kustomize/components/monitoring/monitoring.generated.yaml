# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch.
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: parallax
  namespace: "parallax"
  labels:
    app.kubernetes.io/name: parallax
    app.kubernetes.io/instance: "parallax"
    app.kubernetes.io/component: monitoring
    app.kubernetes.io/version: "0.11.0"
spec:
  groups:
    - interval: 1m
      name: parallax-budgets
      rules:
      - expr: |
          (
              sum by (job, monitor, region) (
                rate(parallax_probe_results_total{outcome="failed", reason!~"auth_.+|forbidden|rate_limited|waf_challenge"}[5m])
              )
            or
              0 * sum by (job, monitor, region) (rate(parallax_probe_results_total{outcome!="inconclusive"}[5m]))
          )
          /
          (sum by (job, monitor, region) (rate(parallax_probe_results_total{outcome!="inconclusive"}[5m])) > 0)
          unless on (job, monitor)
          (max_over_time(parallax_monitor_state{state="maintenance"}[5m]) == 1)
        record: monitor_region:parallax_probe_failures:ratio_rate5m
      - expr: |
          monitor_region:parallax_probe_failures:ratio_rate5m
          unless on (job, monitor) (max_over_time(parallax_monitor_state{state="outage"}[10m]) == 1)
        record: monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m
      - expr: |
          60 * sum by (job, monitor) (rate(parallax_probe_results_total{outcome="failed", reason!~"auth_.+|forbidden|rate_limited|waf_challenge"}[5m]))
          and on (job, monitor) monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m
        record: monitor:parallax_probe_failures_beside_outages:per_minute5m
      - expr: |
          sum by (job, monitor) (parallax_probe_results_total{outcome="failed", reason!~"auth_.+|forbidden|rate_limited|waf_challenge"})
        record: monitor:parallax_probe_failures:sum
      - expr: |
          (1 - max by (job, monitor) (parallax_monitor_slo_objective_ratio))
          or 0.01   * group by (job, monitor) (parallax_monitor_info{label_slo="99"})
          or 0.005  * group by (job, monitor) (parallax_monitor_info{label_slo="99.5"})
          or 0.0005 * group by (job, monitor) (parallax_monitor_info{label_slo="99.95"})
          or 0.0001 * group by (job, monitor) (parallax_monitor_info{label_slo="99.99"})
          or 0.001  * group by (job, monitor) (parallax_monitor_info)
        record: monitor:parallax_error_budget:ratio
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[1h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate1h
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[6h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate6h
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[1h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget_beside_outages:burn_rate1h
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[6h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget_beside_outages:burn_rate6h
      - expr: |
          avg by (job, monitor) (monitor_region:parallax_probe_failures:ratio_rate5m)
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate5m
      - expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[30m]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate30m
      - expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[30m]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget_beside_outages:burn_rate30m
      - expr: |
          max by (job, monitor) (count_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[6h]))
        record: monitor:parallax_probe_failures:minutes6h
      - alert: ParallaxErrorBudgetBurnsFast
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: '{{ if eq $value 0.0 -}} The server was using its error budget
            too fast, and probes have not shown a recovery yet. {{- else if lt $value
            0.0 -}} Failed or slow probes are using the error budget too fast. Run `parallax
            incident list` to see the SLO. {{- else -}} The server is using its monthly
            error budget {{ $value | humanize }} times as fast as its SLO allows. {{ if
            printf "parallax_monitor_state{job=%q,monitor=%q,state=''unknown''} == 1"
            $labels.job $labels.monitor | query -}} It may be down: the agents give too
            little evidence for a verdict. Run `parallax status {{ $labels.monitor }}`.
            {{- else -}} No outage has been declared. Look for a broken replica or a bad
            release. {{- end }} {{- end }}'
          runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsFast.md
          summary: '{{ $labels.monitor }} has a high error rate{{ if lt $value 0.0 }}
            for its SLO{{ else }} in every region{{ end }}'
        expr: |
          (
              (
                  (
                    monitor:parallax_error_budget_beside_outages:burn_rate1h > 14.4
                    and monitor:parallax_error_budget_beside_outages:burn_rate1h * monitor:parallax_probe_failures:minutes6h / 60 > 14.4
                    and monitor:parallax_error_budget:burn_rate5m > 14.4
                    and sum_over_time(monitor:parallax_probe_failures_beside_outages:per_minute5m[1h]) > 5.5
                  )
                or
                  (
                    monitor:parallax_error_budget_beside_outages:burn_rate6h > 6
                    and monitor:parallax_error_budget_beside_outages:burn_rate6h * monitor:parallax_probe_failures:minutes6h / 360 > 6
                    and monitor:parallax_error_budget_beside_outages:burn_rate30m > 6
                    and sum_over_time(monitor:parallax_probe_failures_beside_outages:per_minute5m[6h]) > 5.5
                  )
              )
              and on (job, monitor) (
                changes(monitor:parallax_probe_failures:sum[30m]) >= 3
                or ALERTS{alertname="ParallaxErrorBudgetBurnsFast",alertstate="firing"}
              )
              and on (job, monitor) count by (job, monitor) (count_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[1h])) > 1
              unless on (job, monitor) (max_over_time(parallax_monitor_state{state="outage"}[10m]) == 1)
            or
              -1 * group by (job, monitor) (parallax_monitor_critical_incident{kind="slo"})
            or
              0 * group by (job, monitor) (ALERTS{alertname="ParallaxErrorBudgetBurnsFast",alertstate="firing"})
              unless on (job, monitor) (
                sum by (job, monitor) (rate(parallax_probe_results_total{outcome=~"ok|degraded"}[5m])) > 0
                unless on (job, monitor) (max_over_time(parallax_monitor_state{state="outage"}[10m]) == 1)
              )
          )
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          unless on (job, monitor) (parallax_monitor_state{state="maintenance"} == 1)
        for: 2m
        labels:
          severity: critical
    - interval: 2m
      name: parallax-budgets-slow
      rules:
      - expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[2h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate2h
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[1d]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate1d
      - expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[3d]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
        record: monitor:parallax_error_budget:burn_rate3d
      - alert: ParallaxErrorBudgetBurnsSlowly
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Averaged over a day or more, the server is using its monthly error
            budget {{ $value | humanize }} times as fast as its SLO allows. Every region
            sees the errors.
          runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsSlowly.md
          summary: '{{ $labels.monitor }} is on course to miss its SLO'
        expr: |
          (
              (monitor:parallax_error_budget:burn_rate1d > 3 and monitor:parallax_error_budget:burn_rate2h > 3)
            or
              (monitor:parallax_error_budget:burn_rate3d > 1 and monitor:parallax_error_budget:burn_rate6h > 1)
          )
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          and on (job, monitor) increase(monitor:parallax_probe_failures:sum[3d]) > 5.5
          unless on (job, monitor) (parallax_monitor_state{state="maintenance"} == 1)
        for: 1h
        labels:
          severity: warning
    - interval: 1m
      name: parallax-latencies
      rules:
      - expr: |
          histogram_quantile(0.5, sum by (job, monitor, region) (rate(parallax_probe_duration_seconds[15m])))
          or histogram_quantile(0.5, sum by (job, monitor, region, le) (rate(parallax_probe_duration_seconds_bucket[15m])))
        record: monitor_region:parallax_probe_duration_seconds:p50_rate15m
      - expr: |
          histogram_quantile(0.95, sum by (job, monitor, region) (rate(parallax_probe_duration_seconds[15m])))
          or histogram_quantile(0.95, sum by (job, monitor, region, le) (rate(parallax_probe_duration_seconds_bucket[15m])))
        record: monitor_region:parallax_probe_duration_seconds:p95_rate15m
    - name: parallax-servers
      rules:
      - alert: ParallaxCertificateExpires
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Clients will be unable to connect once it expires. Check why it
            has not been renewed.
          runbook_url: https://runbooks.example.com/ParallaxCertificateExpires.md
          summary: The TLS certificate of {{ $labels.monitor }} expires in {{ $value |
            humanizeDuration }}
        expr: |
          (min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 21 * 86400 >= 7 * 86400
          unless on (job, monitor) min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time()
          >= max by (job, monitor) (parallax_probe_tls_cert_lifetime_seconds) / 4
        for: 15m
        labels:
          severity: info
      - alert: ParallaxCertificateExpires
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Clients will be unable to connect once it expires. Check why it
            has not been renewed.
          runbook_url: https://runbooks.example.com/ParallaxCertificateExpires.md
          summary: The TLS certificate of {{ $labels.monitor }} expires in {{ $value |
            humanizeDuration }}
        expr: |
          (min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 7 * 86400
          unless on (job, monitor) min by (job, monitor) (parallax_probe_tls_cert_expiry_timestamp_seconds) - time()
          >= max by (job, monitor) (parallax_probe_tls_cert_lifetime_seconds) / 4
        for: 15m
        labels:
          severity: warning
      - alert: ParallaxCredentialExpires
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Once it expires, the server will reject probes and Parallax will
            be unable to detect an outage. Replace the credential.
          runbook_url: https://runbooks.example.com/ParallaxCredentialExpires.md
          summary: The monitoring credential for {{ $labels.monitor }} expires in {{ $value
            | humanizeDuration }}
        expr: |
          (min by (job, monitor) (parallax_credential_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 14 * 86400 >= 3 * 86400
        for: 15m
        labels:
          severity: info
      - alert: ParallaxCredentialExpires
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Once it expires, the server will reject probes and Parallax will
            be unable to detect an outage. Replace the credential.
          runbook_url: https://runbooks.example.com/ParallaxCredentialExpires.md
          summary: The monitoring credential for {{ $labels.monitor }} expires in {{ $value
            | humanizeDuration }}
        expr: |
          (min by (job, monitor) (parallax_credential_expiry_timestamp_seconds) - time())
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          < 3 * 86400
        for: 15m
        labels:
          severity: warning
      - alert: ParallaxContractDrift
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: The most severe change is classified as {{ $labels.class }}. Run
            `parallax contract diff {{ $labels.monitor }}` to list the changes.
          runbook_url: https://runbooks.example.com/ParallaxContractDrift.md
          summary: The tools of {{ $labels.monitor }} no longer match the pinned contract
        expr: |
          (max by (job, monitor, class) (parallax_schema_drift_active{class=~"breaking|security_relevant"}) == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
        for: 5m
        labels:
          severity: warning
    - name: parallax-warnings
      rules:
      - alert: ParallaxOpenWarning
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: Run `parallax incident list` to find the warning, and `parallax
            incident show` to see its cause.
          runbook_url: https://runbooks.example.com/ParallaxOpenWarning.md
          summary: '{{ $labels.monitor }} has a warning ({{ or $labels.reason $labels.kind
            }})'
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
        labels:
          severity: warning
      - alert: ParallaxOpenWarning
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?{{ with $labels.agent
            }}var-agent={{ . }}{{ end }}
          description: Run `parallax incident list` to find the warning, and `parallax
            incident show` to see its cause.
          runbook_url: https://runbooks.example.com/ParallaxOpenWarning.md
          summary: '{{ with $labels.agent }}Agent {{ . }}{{ else }}Parallax{{ end }} has
            a warning ({{ or $labels.reason $labels.kind }})'
        expr: |
          max by (job, agent, kind, reason) (
            parallax_open_warning{monitor="",reason!~"silent|agent_canaries|spool_in_memory|channel_.+"}
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          scope: mesh
          severity: warning
    - name: parallax-agents
      rules:
      - alert: ParallaxAgentSilent
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent
            }}
          description: The coordinator has received nothing from this agent for 5 minutes,
            so the agent cannot vote. This does not count as a failure of any monitored
            server.
          runbook_url: https://runbooks.example.com/ParallaxAgentSilent.md
          summary: Agent {{ $labels.agent }} has stopped reporting
        expr: max by (job, agent, region, provider) (parallax_agent_fault{fault="silent"})
          == 1
        for: 5m
        labels:
          severity: warning
      - alert: ParallaxAgentWithoutVote
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent
            }}
          description: The agent has had the fault `{{ $labels.fault }}` for 15 minutes.
            `self_test` means that its own network is failing, and `lag` means that its
            host is overloaded.
          runbook_url: https://runbooks.example.com/ParallaxAgentWithoutVote.md
          summary: Agent {{ $labels.agent }} may miss outages
        expr: max by (job, agent, region, provider, fault) (parallax_agent_fault{fault=~"self_test|lag"})
          == 1
        for: 15m
        labels:
          severity: warning
      - alert: ParallaxAgentClock
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent
            }}
          description: The agent may treat valid certificates and tokens as expired or
            not yet valid. Check NTP on its host.
          runbook_url: https://runbooks.example.com/ParallaxAgentClock.md
          summary: The clock of agent {{ $labels.agent }} is off by {{ $value | humanizeDuration
            }}
        expr: abs(max by (job, agent, region, provider) (parallax_agent_clock_offset_seconds{agent!=""}))
          > 5
        for: 10m
        labels:
          severity: warning
      - alert: ParallaxAgentSpool
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent
            }}
          description: Its buffer of unsent results (the spool) is nearly full, or is
            only in memory because the agent cannot write to its disk.
          runbook_url: https://runbooks.example.com/ParallaxAgentSpool.md
          summary: Agent {{ $labels.agent }} is at risk of losing probe results
        expr: |
          max by (job, agent, region, provider) (parallax_agent_spool_in_memory{agent!=""}) == 1
          or max by (job, agent, region, provider) (parallax_agent_spool_bytes{agent!=""}) > 200 * 1024 * 1024
        for: 10m
        labels:
          severity: warning
      - alert: ParallaxEvidenceLost
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent={{ $labels.agent
            }}
          description: 'Records lost in the last 15 minutes: about {{ $value | humanize
            }}. They cannot be recovered. Verdicts are unaffected, but the history has
            a gap.'
          runbook_url: https://runbooks.example.com/ParallaxEvidenceLost.md
          summary: Probe results from agent {{ $labels.agent }} were lost
        expr: sum by (job, agent, region, provider) (increase(parallax_agent_gap_records_total{agent!=""}[15m]))
          > 0
        labels:
          severity: info
      - alert: ParallaxWeakQuorum
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents
          description: With so few independent agents, 2 or even 1 can declare an outage
            instead of the usual 3, so false pages are more likely. Add an agent in another
            region and at another provider.
          runbook_url: https://runbooks.example.com/ParallaxWeakQuorum.md
          summary: '{{ $value }} {{ if eq $value 1.0 }}monitor has{{ else }}monitors have{{
            end }} fewer than 4 independent agents'
        expr: count by (job) (max by (job, monitor) (parallax_monitor_independent_witnesses)
          < 4) > 0
        for: 1h
        labels:
          severity: info
    - name: parallax-coordinator
      rules:
      - alert: ParallaxCoordinatorDown
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: Prometheus has had no metrics from the coordinator for 2 minutes,
            so outages will not raise alerts. Agents continue to probe and buffer their
            results.
          runbook_url: https://runbooks.example.com/ParallaxCoordinatorDown.md
          summary: The Parallax coordinator{{ with $labels.job }} (job {{ . }}){{ end
            }} is down or cannot be scraped
        expr: |
          (max by (job) (last_over_time(parallax_coordinator_store_ok[7d])) unless on (job) parallax_coordinator_store_ok)
          or absent(last_over_time(parallax_coordinator_store_ok[7d]))
        for: 2m
        labels:
          severity: critical
      - alert: ParallaxReplicaDown
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: If the replica has stopped, the others have taken over its monitors.
            If only the scrape is failing, outages of its monitors will not raise Prometheus
            alerts.
          runbook_url: https://runbooks.example.com/ParallaxReplicaDown.md
          summary: The coordinator replica {{ $labels.instance }} is down or cannot be
            scraped
        expr: |
          max by (job, instance) (last_over_time(parallax_coordinator_store_ok[7d]))
          and on (job, instance) up == 0
          and on (job) parallax_coordinator_store_ok
        for: 5m
        labels:
          severity: warning
      - alert: ParallaxShardsUnowned
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: Outages of the monitors in these shards will not raise alerts.
            If all shards are affected, the usual cause is that PostgreSQL is unavailable.
            Agents continue to probe and buffer their results.
          runbook_url: https://runbooks.example.com/ParallaxShardsUnowned.md
          summary: '{{ $value }} of the cluster''s 256 shards have no owner that can be
            scraped'
        expr: 256 - sum by (job) (parallax_cluster_shards) > 0
        for: 1m
        labels:
          severity: critical
      - alert: ParallaxNoLeader
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: Without a leader, the cluster opens no incidents, sends no notifications
            and accepts no changes. The usual cause is that PostgreSQL is unavailable.
          runbook_url: https://runbooks.example.com/ParallaxNoLeader.md
          summary: The cluster has no leader that can be scraped
        expr: max by (job) (parallax_cluster_is_leader) == 0
        for: 1m
        labels:
          severity: critical
      - alert: ParallaxReplicaWithoutLease
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: The replica cannot reach PostgreSQL and has stopped evaluating.
            Replicas that can reach it take over the work.
          runbook_url: https://runbooks.example.com/ParallaxReplicaWithoutLease.md
          summary: The coordinator replica {{ $labels.instance }} has lost its lease
        expr: max by (job, instance) (parallax_cluster_has_lease) == 0
        for: 2m
        labels:
          severity: warning
      - alert: ParallaxCoordinatorLag
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: For 5 minutes, the coordinator has been evaluating some probe results
            more than 30 s after the probe finished. Outage alerts may be late.
          runbook_url: https://runbooks.example.com/ParallaxCoordinatorLag.md
          summary: Verdicts are delayed by {{ $value | humanizeDuration }}
        expr: max by (job) (parallax_coordinator_ingest_lag_seconds) > 30
        for: 5m
        labels:
          severity: warning
      - alert: ParallaxStoreRefuses
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: Verdicts are still evaluated, but no incident opens until writes
            succeed again, and agents buffer their results. The usual cause is a full
            disk, and the log has the error.
          runbook_url: https://runbooks.example.com/ParallaxStoreRefuses.md
          summary: The coordinator's store is not accepting writes
        expr: |
          max by (job, instance) (parallax_coordinator_store_ok) == 0
          unless on (job) sum by (job) (parallax_cluster_shards) < 256
        for: 1m
        keep_firing_for: 1m
        labels:
          severity: critical
      - alert: ParallaxSeriesDropped
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: The coordinator has reached `--max-exported-series`. `all` means
            that the monitors have no series and cannot raise Prometheus alerts. `non_paging`
            means that they can raise only the paging alerts. `phases` means that only
            their per-phase latencies are missing.
          runbook_url: https://runbooks.example.com/ParallaxSeriesDropped.md
          summary: 'Metrics are missing for {{ $value }} {{ if eq $value 1.0 }}monitor{{
            else }}monitors{{ end }} (series: {{ $labels.series }})'
        expr: sum by (job, series) (parallax_coordinator_unexported_monitors) > 0
        for: 5m
        labels:
          severity: warning
      - alert: ParallaxMonitorsDirRefused
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: A file in `--monitors-dir` is invalid or unreadable, so the previous
            monitors remain in effect. `GET /api/v1/monitors-dir` returns the error.
          runbook_url: https://runbooks.example.com/ParallaxMonitorsDirRefused.md
          summary: The coordinator cannot load the monitor files
        expr: max by (job, instance) (parallax_coordinator_monitors_dir_ok) == 0
        for: 5m
        labels:
          severity: warning
      - alert: ParallaxChannelFailing
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: The latest attempt failed, or the channel is disabled. `parallax
            channel list` shows the service's answer.
          runbook_url: https://runbooks.example.com/ParallaxChannelFailing.md
          summary: Notifications do not reach the channel {{ $labels.channel }}
        expr: max by (job, channel) (parallax_channel_failing) == 1
        for: 10m
        labels:
          severity: warning
    - name: parallax-verdicts
      rules:
      - expr: |
          topk by (job, monitor) (1, max by (job, monitor, label_team) (parallax_monitor_info))
          unless on (job, monitor) parallax_monitor_paused == 1
        record: monitor:parallax_monitor_team:info
      - expr: |
          max by (job, monitor, state) (parallax_monitor_state == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
        record: monitor:parallax_monitor_state:active
      - expr: |
          max by (job, monitor, kind) (parallax_monitor_critical_incident)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
        record: monitor:parallax_monitor_critical_incident:active
      - alert: ParallaxOutage
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: '{{ if eq $value 2.0 -}} Clients are refused or cannot log in,
            or a recovery has not lasted long enough to end the incident. {{- else if
            printf "parallax_monitor_weak_evidence{job=%q,monitor=%q} == 1" $labels.job
            $labels.monitor | query -}} The server is failing for the agents that can
            vote. This is weak evidence, because the monitor has too few independent agents
            or canaries to rule out a fault on their side. {{- else -}} The server is
            failing for a quorum of independent agents. {{- end }} Run `parallax status
            {{ $labels.monitor }}` to see the error.'
          runbook_url: https://runbooks.example.com/ParallaxOutage.md
          summary: '{{ $labels.monitor }} {{ if eq $value 2.0 }}has a critical incident{{
            else }}is down{{ end }}{{ with printf "parallax_monitor_reason{job=%q,monitor=%q,reason!=''''}"
            $labels.job $labels.monitor | query }}: {{ . | first | label "reason" }}{{
            end }}'
        expr: |
          monitor:parallax_monitor_state:active{state="outage"} == 1
          unless on (job, monitor) max by (job, monitor) (parallax_monitor_tool_outage) == 1
          or (
            max without (alertname, alertstate, severity, scope) (ALERTS{alertname="ParallaxOutage",alertstate="firing",scope="protocol"})
            and on (job, monitor, label_team) monitor:parallax_monitor_state:active{state=~"auth_walled|rate_limited|unknown"}
            unless on (job) parallax_mesh_critical_incidents
          )
          or (
            2 * max without (kind) (label_replace(monitor:parallax_monitor_critical_incident:active{kind="availability"}, "state", "outage", "", ""))
            and on (job, monitor) parallax_monitor_critical_incident{kind="availability"} offset 30s
            unless on (job, monitor) parallax_monitor_tool_outage == 1
            unless on (job, monitor) (
              ALERTS{alertname="ParallaxOutage",alertstate="firing",scope="tool"}
              unless on (job, monitor) parallax_monitor_critical_incident{kind="availability",scope="protocol"} offset 30s
            )
          )
        keep_firing_for: 1m
        labels:
          scope: protocol
          severity: critical
      - alert: ParallaxOutage
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: '{{ if eq $value 2.0 -}} Clients are refused or cannot log in,
            or a recovery has not lasted long enough to end the incident. {{- else if
            printf "parallax_monitor_weak_evidence{job=%q,monitor=%q} == 1" $labels.job
            $labels.monitor | query -}} One tool is failing for the agents that can vote,
            but the rest of the server works. This is weak evidence, because the monitor
            has too few independent agents or canaries to rule out a fault on their side.
            {{- else -}} One tool is failing for a quorum of independent agents, but the
            rest of the server works. {{- end }} Run `parallax status {{ $labels.monitor
            }}` to see the tool and the error.'
          runbook_url: https://runbooks.example.com/ParallaxOutage.md
          summary: 'A tool on {{ $labels.monitor }} {{ if eq $value 2.0 }}has a critical
            incident{{ else }}is down{{ end }}{{ with printf "parallax_monitor_reason{job=%q,monitor=%q,reason!=''''}"
            $labels.job $labels.monitor | query }}: {{ . | first | label "reason" }}{{
            end }}'
        expr: |
          monitor:parallax_monitor_state:active{state="outage"} == 1
          and on (job, monitor) max by (job, monitor) (parallax_monitor_tool_outage) == 1
          or (
            max without (alertname, alertstate, severity, scope) (ALERTS{alertname="ParallaxOutage",alertstate="firing",scope="tool"})
            and on (job, monitor, label_team) monitor:parallax_monitor_state:active{state=~"auth_walled|rate_limited|unknown"}
            unless on (job) parallax_mesh_critical_incidents
          )
          or (
            2 * max without (kind) (label_replace(monitor:parallax_monitor_critical_incident:active{kind="availability"}, "state", "outage", "", ""))
            and on (job, monitor) (
              ALERTS{alertname="ParallaxOutage",alertstate="firing",scope="tool"}
              unless on (job, monitor) parallax_monitor_critical_incident{kind="availability",scope="protocol"} offset 30s
            )
            unless on (job, monitor) monitor:parallax_monitor_state:active{state="outage"}
          )
        keep_firing_for: 1m
        labels:
          scope: tool
          severity: critical
      - alert: ParallaxCriticalIncident
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: '{{ if eq $labels.kind "drill" }}This is a test of alerting. It
            needs no action. {{- else }}Run `parallax incident list` to see the incident.{{
            end }}'
          runbook_url: https://runbooks.example.com/ParallaxCriticalIncident.md
          summary: '{{ if eq $labels.kind "mesh" }}Parallax cannot see {{ $labels.monitor
            }} {{- else }}{{ $labels.monitor }} has a critical incident ({{ $labels.kind
            }}){{ end }}'
        expr: monitor:parallax_monitor_critical_incident:active{kind!~"availability|slo"}
        keep_firing_for: 1m
        labels:
          severity: critical
      - alert: ParallaxCriticalIncident
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-coordinator
          description: '{{ if eq $labels.kind "drill" }}This is a test of alerting. It
            needs no action. {{- else }}Run `parallax incident list` to see the incident.{{
            end }}'
          runbook_url: https://runbooks.example.com/ParallaxCriticalIncident.md
          summary: Parallax has a critical incident ({{ or $labels.reason $labels.kind
            }})
        expr: |
          max by (job, kind, reason) (parallax_mesh_critical_incidents) > 0
          unless on (job, reason) (
            parallax_mesh_critical_incidents{reason="shards_unserved"}
            and on (job) last_over_time(ALERTS{alertname=~"Parallax(ShardsUnowned|NoLeader)",alertstate="firing"}[5m])
          )
        for: 1m
        keep_firing_for: 1m
        labels:
          scope: mesh
          severity: critical
      - alert: ParallaxPartial
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: The server fails for some agents, and their network paths do not
            explain it. An edge or a server instance is probably broken. Run `parallax
            status {{ $labels.monitor }}` to see which.
          runbook_url: https://runbooks.example.com/ParallaxPartial.md
          summary: '{{ $labels.monitor }} is failing for some clients'
        expr: monitor:parallax_monitor_state:active{state="partial"} == 1
        keep_firing_for: 1m
        labels:
          severity: warning
      - expr: |
          topk by (job, monitor) (1, max by (job, monitor, place) (parallax_monitor_fault_place))
          and on (job, monitor) monitor:parallax_monitor_state:active{state="regional"}
          or on (job, monitor) max by (job, monitor) (monitor:parallax_monitor_state:active{state="regional"})
        record: monitor:parallax_monitor_fault_place:regional
      - expr: |
          (
            topk by (job, monitor) (1, monitor:parallax_monitor_fault_place:alerting)
            and on (job, monitor) ALERTS{alertname="ParallaxRegional",alertstate="firing"}
            unless on (job, monitor) monitor:parallax_monitor_state:active{state!~"regional|unknown"}
            unless on (job, monitor) (
              label_replace(monitor:parallax_monitor_fault_place:regional{place=~"[a-z]+:[^ ,]+"}, "kind", "$1", "place", "([a-z]+):.+")
              and on (job, monitor, kind) label_replace(monitor:parallax_monitor_fault_place:alerting, "kind", "$1", "place", "([a-z]+):[^ ,]+")
              unless on (job, monitor, place) monitor:parallax_monitor_fault_place:alerting
            )
          )
          or on (job, monitor) (
            monitor:parallax_monitor_fault_place:regional
            and on (job, monitor) parallax_monitor_state{state="regional"} offset 30s == 1
            unless on (job, monitor) min_over_time(parallax_monitor_state{state="regional"}[30s]) == 0
          )
          or on (job, monitor) (
            monitor:parallax_monitor_fault_place:regional
            and last_over_time(monitor:parallax_monitor_fault_place:regional[5m] offset 30s)
          )
        record: monitor:parallax_monitor_fault_place:alerting
      - alert: ParallaxRegional
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: The server works for other agents. Run `parallax status {{ $labels.monitor
            }}` to see the error, and which regions or providers are affected.
          runbook_url: https://runbooks.example.com/ParallaxRegional.md
          summary: '{{ $labels.monitor }} is unreachable from {{ with printf "parallax_monitor_fault_place{job=%q,monitor=%q}"
            $labels.job $labels.monitor | query }}{{ . | first | label "place" }}{{ else
            }}{{ or $labels.place `some regions or providers` }}{{ end }}'
        expr: |
          monitor:parallax_monitor_state:active{state="regional"}
          * on (job, monitor) group_left (place) topk by (job, monitor) (1, monitor:parallax_monitor_fault_place:alerting)
        keep_firing_for: 1m
        labels:
          severity: warning
      - alert: ParallaxDegraded
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: For 10 minutes, the server has been slow, failing intermittently
            or failing checks. Run `parallax status {{ $labels.monitor }}` to see the
            reason.
          runbook_url: https://runbooks.example.com/ParallaxDegraded.md
          summary: '{{ $labels.monitor }} is degraded'
        expr: monitor:parallax_monitor_state:active{state="degraded"} == 1
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
      - alert: ParallaxAuthWalled
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: The monitor's credential is missing or invalid, or a firewall is
            blocking the agents. Parallax cannot detect an outage of this server until
            access is restored.
          runbook_url: https://runbooks.example.com/ParallaxAuthWalled.md
          summary: '{{ $labels.monitor }} is denying access to probes'
        expr: monitor:parallax_monitor_state:active{state="auth_walled"} == 1
        keep_firing_for: 1m
        labels:
          severity: warning
      - alert: ParallaxRateLimited
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}
          description: The server has been rate-limiting a quorum of agents for 10 minutes.
            Parallax cannot tell whether it works for users. Raise the limit or probe
            less often.
          runbook_url: https://runbooks.example.com/ParallaxRateLimited.md
          summary: '{{ $labels.monitor }} is rate-limiting probes'
        expr: monitor:parallax_monitor_state:active{state="rate_limited"} == 1
        for: 10m
        keep_firing_for: 5m
        labels:
          severity: warning
      - alert: ParallaxUnknown
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-agents
          description: For 15 minutes, no agent has been able to watch this monitor, or
            the agents have provided too little evidence for a verdict, so an outage could
            be missed. Run `parallax status {{ $labels.monitor }}` to see the cause and
            the fix.
          runbook_url: https://runbooks.example.com/ParallaxUnknown.md
          summary: The state of {{ $labels.monitor }} is unknown
        expr: |
          monitor:parallax_monitor_state:active{state="unknown"} == 1
          unless on (job, monitor) (
            max by (job, monitor) (parallax_monitor_independent_witnesses) == 1
            and on (job, monitor) sum by (job, monitor) (parallax_monitor_region_state{state=~"ok|degraded|failing"}) > 0
          )
        for: 15m
        labels:
          severity: warning
      - alert: ParallaxRegionFailing
        annotations:
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{
            $labels.monitor }}&var-region={{ $labels.region }}
          description: For 5 minutes, probes have been failing for every agent in this
            region that is eligible to vote. Check whether the server works from other
            regions.
          runbook_url: https://runbooks.example.com/ParallaxRegionFailing.md
          summary: '{{ $labels.monitor }} is failing from region {{ $labels.region }}'
        expr: |
          (max by (job, monitor, region) (parallax_monitor_region_state{state="failing"}) == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          unless on (job, monitor) monitor:parallax_monitor_state:active{state="maintenance"}
        for: 5m
        keep_firing_for: 1m
        labels:
          severity: warning
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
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
    matchLabels:
      app.kubernetes.io/name: parallax
      app.kubernetes.io/instance: "parallax"
      app.kubernetes.io/component: coordinator
  endpoints:
    - port: metrics
      interval: 15s
      params: {detail: [standard]}
      scheme: https
      tlsConfig:
        serverName: parallax
        ca: {secret: {name: parallax-tls, key: ca.crt}}
      # The default `instance` is the Pod's address, which would start new series at each restart.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance, action: replace}
