# Error budgets and latency percentiles. The error budget is 100 % minus the objective. A monitor's
# objective is the highest of the SLOs that select it. Without an SLO, it is 99.9 % unless the
# monitor's `slo` label is 99, 99.5, 99.95 or 99.99. Probes that were denied access or rate-limited
# do not count as failures, because they do not show whether the server works.
groups:
  - name: parallax-budgets
    interval: 1m
    rules:
      # Ratio of failed probes per region. Absent during maintenance.
      - record: monitor_region:parallax_probe_failures:ratio_rate5m
        expr: |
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
      # The same ratio, excluding outages. An outage has already paged, and the budget that it used
      # must not cause another page hours later when a single probe fails. The window is 10 minutes
      # because the 5-minute rates above still include an outage after it has ended.
      - record: monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m
        expr: |
          monitor_region:parallax_probe_failures:ratio_rate5m
          unless on (job, monitor) (max_over_time(parallax_monitor_state{state="outage"}[10m]) == 1)
      # Failed probes per minute outside outages, and a total that changes in each minute that has a
      # failure. They show whether a ratio rests on enough probes.
      - record: monitor:parallax_probe_failures_beside_outages:per_minute5m
        expr: |
          60 * sum by (job, monitor) (rate(parallax_probe_results_total{outcome="failed", reason!~"auth_.+|forbidden|rate_limited|waf_challenge"}[5m]))
          and on (job, monitor) monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m
      - record: monitor:parallax_probe_failures:sum
        expr: |
          sum by (job, monitor) (parallax_probe_results_total{outcome="failed", reason!~"auth_.+|forbidden|rate_limited|waf_challenge"})
      - record: monitor:parallax_error_budget:ratio
        expr: |
          (1 - max by (job, monitor) (parallax_monitor_slo_objective_ratio))
          or 0.01   * group by (job, monitor) (parallax_monitor_info{label_slo="99"})
          or 0.005  * group by (job, monitor) (parallax_monitor_info{label_slo="99.5"})
          or 0.0005 * group by (job, monitor) (parallax_monitor_info{label_slo="99.95"})
          or 0.0001 * group by (job, monitor) (parallax_monitor_info{label_slo="99.99"})
          or 0.001  * group by (job, monitor) (parallax_monitor_info)

      # Burn rate: how many times faster than the SLO allows the budget is being used. Long windows
      # use the best region, so that a broken agent or agent network does not burn a server's budget.
      - record: monitor:parallax_error_budget:burn_rate1h
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[1h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget:burn_rate6h
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[6h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget_beside_outages:burn_rate1h
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[1h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget_beside_outages:burn_rate6h
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[6h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      # Short windows average all regions, because they only confirm that the errors are continuing.
      - record: monitor:parallax_error_budget:burn_rate5m
        expr: |
          avg by (job, monitor) (monitor_region:parallax_probe_failures:ratio_rate5m)
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget:burn_rate30m
        expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[30m]))
          / on (job, monitor) monitor:parallax_error_budget:ratio

      - record: monitor:parallax_error_budget_beside_outages:burn_rate30m
        expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures_beside_outages:ratio_rate5m[30m]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      # Minutes with data, so that the part of a window before a monitor's first probe counts as free
      # of errors.
      - record: monitor:parallax_probe_failures:minutes6h
        expr: |
          max by (job, monitor) (count_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[6h]))

      # Pages for sustained errors without an outage verdict. It needs 6 failures in the long window,
      # and failures in 3 of the last 30 minutes. It also requires at least two regions, because one
      # region cannot distinguish the server's errors from its own network problems. It does not start
      # within 10 minutes of an outage, which has its own alert.
      # A critical incident of one of the coordinator's own SLOs raises it too, with the value -1.
      # The last term keeps it firing, with the value 0, until probes succeed outside an outage.
      - alert: ParallaxErrorBudgetBurnsFast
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
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.monitor }} has a high error rate{{ if lt $value 0.0 }} for its SLO{{ else }} in every region{{ end }}"
          description: >-
            {{ if eq $value 0.0 -}}
            The server was using its error budget too fast, and probes have not shown a recovery yet.
            {{- else if lt $value 0.0 -}}
            Failed or slow probes are using the error budget too fast. Run `parallax incident list` to see the SLO.
            {{- else -}}
            The server is using its monthly error budget {{ $value | humanize }} times as fast as its SLO allows.
            {{ if printf "parallax_monitor_state{job=%q,monitor=%q,state='unknown'} == 1" $labels.job $labels.monitor | query -}}
            It may be down: the agents give too little evidence for a verdict. Run `parallax status {{ $labels.monitor }}`.
            {{- else -}}
            No outage has been declared. Look for a broken replica or a bad release.
            {{- end }}
            {{- end }}
          runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsFast.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

  # These rules read days of samples, so they are evaluated less often.
  - name: parallax-budgets-slow
    interval: 2m
    rules:
      - record: monitor:parallax_error_budget:burn_rate2h
        expr: |
          avg by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[2h]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget:burn_rate1d
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[1d]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - record: monitor:parallax_error_budget:burn_rate3d
        expr: |
          min by (job, monitor) (avg_over_time(monitor_region:parallax_probe_failures:ratio_rate5m[3d]))
          / on (job, monitor) monitor:parallax_error_budget:ratio
      - alert: ParallaxErrorBudgetBurnsSlowly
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
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is on course to miss its SLO"
          description: "Averaged over a day or more, the server is using its monthly error budget {{ $value | humanize }} times as fast as its SLO allows. Every region sees the errors."
          runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsSlowly.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

  # Agents upload latencies every 5 minutes, so these rules use 15-minute windows. The first
  # expression reads native histograms and the second reads classic ones.
  - name: parallax-latencies
    interval: 1m
    rules:
      - record: monitor_region:parallax_probe_duration_seconds:p50_rate15m
        expr: |
          histogram_quantile(0.5, sum by (job, monitor, region) (rate(parallax_probe_duration_seconds[15m])))
          or histogram_quantile(0.5, sum by (job, monitor, region, le) (rate(parallax_probe_duration_seconds_bucket[15m])))
      - record: monitor_region:parallax_probe_duration_seconds:p95_rate15m
        expr: |
          histogram_quantile(0.95, sum by (job, monitor, region) (rate(parallax_probe_duration_seconds[15m])))
          or histogram_quantile(0.95, sum by (job, monitor, region, le) (rate(parallax_probe_duration_seconds_bucket[15m])))
