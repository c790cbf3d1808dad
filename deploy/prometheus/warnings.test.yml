# Unit tests for ParallaxOpenWarning. Run them with `promtool test rules warnings.test.yml`.
rule_files: [verdicts.rules.yml, mesh.rules.yml]
evaluation_interval: 1m
group_eval_order: [parallax-verdicts, parallax-warnings, parallax-servers, parallax-agents, parallax-coordinator]

tests:
  # The leader `a` exports the warnings until `b` replaces it. Replica `c` evaluates the monitors.
  - name: a warning is one alert while it is open
    interval: 1m
    input_series:
      - { series: 'parallax_monitor_info{job="p",instance="c",monitor="docs",label_team="web"}', values: "1x20" }
      - { series: 'parallax_monitor_info{job="p",instance="c",monitor="paused"}', values: "1x20" }
      - { series: 'parallax_monitor_paused{job="p",instance="c",monitor="paused"}', values: "1x20" }
      - { series: 'parallax_open_warning{job="p",instance="a",monitor="paused",kind="availability",reason="widget_broken"}', values: "1x20" }
      - { series: 'parallax_open_warning{job="p",instance="a",monitor="docs",kind="availability",reason="widget_broken"}', values: "1x4 stale" }
      - { series: 'parallax_open_warning{job="p",instance="b",monitor="docs",kind="availability",reason="widget_broken"}', values: "_x6 1x3 stale" }
      - { series: 'parallax_open_warning{job="p",instance="a",agent="eu-1",kind="mesh",reason="agent_route"}', values: "1x4 stale" }
      - { series: 'parallax_open_warning{job="p",instance="b",agent="eu-1",kind="mesh",reason="agent_route"}', values: "_x4 1x5 stale" }
      - { series: 'parallax_open_warning{job="p",instance="a",kind="mesh",reason="disk_space_low"}', values: "1x9 stale" }
    promql_expr_test:
      - expr: max by (reason) (count_over_time(ALERTS{alertname="ParallaxOpenWarning",alertstate="firing"}[20m]))
        eval_time: 15m
        exp_samples:
          - { labels: '{reason="widget_broken"}', value: 10 }
          - { labels: '{reason="agent_route"}', value: 10 }
          - { labels: '{reason="disk_space_low"}', value: 10 }
      - { expr: 'ALERTS{alertname="ParallaxOpenWarning"}', eval_time: 11m, exp_samples: [] }
    alert_rule_test:
      - alertname: ParallaxOpenWarning
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: p, monitor: docs, label_team: web, kind: availability, reason: widget_broken, severity: warning }
            exp_annotations:
              summary: "docs has a warning (widget_broken)"
              description: &description "Run `parallax incident list` to find the warning, and `parallax incident show` to see its cause."
              runbook_url: &runbook https://runbooks.example.com/ParallaxOpenWarning.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=docs
          - exp_labels: { job: p, agent: eu-1, kind: mesh, reason: agent_route, scope: mesh, severity: warning }
            exp_annotations:
              summary: "Agent eu-1 has a warning (agent_route)"
              description: *description
              runbook_url: *runbook
              dashboard_url: https://grafana.example.com/d/parallax-agents?var-agent=eu-1
          - exp_labels: { job: p, kind: mesh, reason: disk_space_low, scope: mesh, severity: warning }
            exp_annotations:
              summary: "Parallax has a warning (disk_space_low)"
              description: *description
              runbook_url: *runbook
              dashboard_url: https://grafana.example.com/d/parallax-agents?

  - name: faults of the mesh that have their own rule raise no second alert
    interval: 1m
    input_series:
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="silent"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="agent_canaries"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="spool_in_memory"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",kind="mesh",reason="channel_failing"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",kind="mesh",reason="channel_disabled"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="agent_dns"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="agent_stalls"}', values: "1x5" }
      - { series: 'parallax_open_warning{job="p",agent="eu-1",kind="mesh",reason="agent_copied"}', values: "1x5" }
    promql_expr_test:
      - expr: count by (reason) (ALERTS{alertname="ParallaxOpenWarning"})
        eval_time: 5m
        exp_samples:
          - { labels: '{reason="agent_dns"}', value: 1 }
          - { labels: '{reason="agent_stalls"}', value: 1 }
          - { labels: '{reason="agent_copied"}', value: 1 }

  # The faults of `slow`, `edge` and `pinned` end a minute before their warnings do.
  - name: faults of a server that have their own rule raise no second alert
    interval: 1m
    input_series:
      - { series: 'parallax_monitor_info{job="p",monitor="slow"}', values: "1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="edge"}', values: "1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="pinned"}', values: "1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="checked"}', values: "1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="other"}', values: "1x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="slow",state="degraded"}', values: "1x19 0x10" }
      - { series: 'parallax_monitor_reason{job="p",monitor="slow",reason="latency"}', values: "1x19 stale" }
      - { series: 'parallax_open_warning{job="p",monitor="slow",kind="availability",reason="latency"}', values: "1x20 stale" }
      - { series: 'parallax_monitor_state{job="p",monitor="edge",state="partial"}', values: "1x19 0x10" }
      - { series: 'parallax_open_warning{job="p",monitor="edge",kind="availability",reason="tcp_refused"}', values: "1x20 stale" }
      - { series: 'parallax_open_warning{job="p",monitor="edge",kind="availability",reason="bad_address"}', values: "_ 1x19 stale" }
      - { series: 'parallax_schema_drift_active{job="p",monitor="pinned",class="breaking"}', values: "1x19 0x10" }
      - { series: 'parallax_open_warning{job="p",monitor="pinned",kind="contract",reason="contract_drift"}', values: "1x20 stale" }
      - { series: 'parallax_open_warning{job="p",monitor="pinned",kind="expiry",reason="certificate_expiry"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="pinned",kind="slo",reason="burn_rate"}', values: "1x30" }
      - { series: 'ALERTS{job="p",monitor="pinned",alertname="ParallaxErrorBudgetBurnsSlowly",alertstate="pending"}', values: "1x30" }
      # A failed check does not explain a broken address family.
      - { series: 'parallax_monitor_state{job="p",monitor="checked",state="degraded"}', values: "1x30" }
      - { series: 'parallax_monitor_reason{job="p",monitor="checked",reason="checks"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="checked",kind="availability",reason="checks"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="checked",kind="availability",reason="ipv6_broken"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="other",kind="availability",reason="error_result"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="other",kind="availability",reason="credential_renewal"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="other",kind="availability",reason="loss"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="other",kind="contract",reason="contract_drift"}', values: "1x30" }
      - { series: 'parallax_open_warning{job="p",monitor="other",kind="slo",reason="burn_rate"}', values: "1x30" }
    promql_expr_test:
      - expr: max by (monitor, reason) (count_over_time(ALERTS{alertname="ParallaxOpenWarning",alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - { labels: '{monitor="checked",reason="ipv6_broken"}', value: 30 }
          - { labels: '{monitor="other",reason="error_result"}', value: 30 }
          - { labels: '{monitor="other",reason="credential_renewal"}', value: 30 }
          - { labels: '{monitor="other",reason="loss"}', value: 30 }
          - { labels: '{monitor="other",reason="contract_drift"}', value: 30 }
          - { labels: '{monitor="other",reason="burn_rate"}', value: 30 }
