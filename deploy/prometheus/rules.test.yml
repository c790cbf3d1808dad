# Unit tests for the alert rules. Run them with `promtool test rules rules.test.yml`. Each case lists
# every alert that matches its query at that time, so it also checks that no other alert fires.
rule_files: [verdicts.rules.yml, budgets.rules.yml, mesh.rules.yml]
evaluation_interval: 1m

tests:
  # These alerts fire as soon as the verdict changes, or 30 s later for a regional one. They resolve
  # a minute after it ends.
  - name: verdicts
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs",label_team="web"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="tickets"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="walled"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="up"}', values: "1 1 0 0 0 0 1+0x50" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="outage"}', values: "0 0 1 1 1 1 0+0x50" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="tickets",state="regional"}', values: "0 0 1 1 1 1 0+0x50" }
      - { series: 'parallax_monitor_fault_place{job="p",instance="a",monitor="tickets",place="provider:aws"}', values: "_ _ _ 1 1 1 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="walled",state="auth_walled"}', values: "0 0 1 1 1 1 0+0x50" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: [] }
      - expr: count by (alertname, severity, monitor, label_team) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage",severity="critical",monitor="docs",label_team="web"}', value: 1 }
          - { labels: '{alertname="ParallaxAuthWalled",severity="warning",monitor="walled"}', value: 1 }
      - expr: count by (place) (ALERTS{alertname="ParallaxRegional"})
        eval_time: 5m
        exp_samples: [{ labels: '{place="provider:aws"}', value: 1 }]
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 10m, exp_samples: [] }

  # A provider's cut first shows in one region, and later reaches an agent of another provider.
  # A second fault begins after ten minutes.
  - name: one regional fault is one alert
    interval: 15s
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="regional"}', values: "0x3 1x19 0x15 1x20" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="region:eu"}', values: "_x4 1 stale _x34 1x20" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="provider:aws"}', values: "_x5 1x7 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="provider:aws + agent:ap-1"}', values: "_x13 1x10 stale" }
    promql_expr_test:
      - expr: count by (place) (count_over_time(ALERTS{alertname="ParallaxRegional"}[9m]))
        eval_time: 9m
        exp_samples: [{ labels: '{place="provider:aws"}', value: 1 }]
      - { expr: 'ALERTS{alertname="ParallaxRegional"}', eval_time: 9m, exp_samples: [] }
      - expr: count by (place) (ALERTS{alertname="ParallaxRegional"})
        eval_time: 12m
        exp_samples: [{ labels: '{place="region:eu"}', value: 1 }]
    alert_rule_test:
      - alertname: ParallaxRegional
        eval_time: 5m
        exp_alerts:
          - exp_labels: { job: p, monitor: docs, state: regional, place: "provider:aws", severity: warning }
            exp_annotations:
              summary: "docs is unreachable from provider:aws + agent:ap-1"
              description: "The server works for other agents. Run `parallax status docs` to see the error, and which regions or providers are affected."
              runbook_url: https://runbooks.example.com/ParallaxRegional.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=docs

  # When a tool outage grows into a full outage, a separate alert fires.
  - name: tool outage becomes full outage
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="outage"}', values: "0 1+0x50" }
      - { series: 'parallax_monitor_tool_outage{job="p",instance="a",monitor="docs"}', values: "0 1 1 1 1 0+0x50" }
    promql_expr_test:
      - expr: count by (scope) (ALERTS{alertname="ParallaxOutage",alertstate="firing"})
        eval_time: 3m
        exp_samples: [{ labels: '{scope="tool"}', value: 1 }]
      - expr: count by (scope) (ALERTS{alertname="ParallaxOutage",alertstate="firing"})
        eval_time: 8m
        exp_samples: [{ labels: '{scope="protocol"}', value: 1 }]

  # The reason of `docs` changes during its outage, and the alert stays the same. `small` and `tool`
  # have weak evidence. `old` is on a coordinator that does not export reasons.
  - name: outage alerts carry the reason and the strength of the evidence
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1+0x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="outage"}', values: "0 1+0x19" }
      - { series: 'parallax_monitor_info{job="p",monitor="small"}', values: "1+0x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="small",state="outage"}', values: "0 1+0x19" }
      - { series: 'parallax_monitor_info{job="p",monitor="tool"}', values: "1+0x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="tool",state="outage"}', values: "0 1+0x19" }
      - { series: 'parallax_monitor_info{job="p",monitor="old"}', values: "1+0x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="old",state="outage"}', values: "0 1+0x19" }
      - { series: 'parallax_monitor_reason{job="p",monitor="docs"}', values: "1 stale" }
      - { series: 'parallax_monitor_reason{job="p",monitor="docs",reason="tcp_refused"}', values: "_ 1 1 1 stale" }
      - { series: 'parallax_monitor_reason{job="p",monitor="docs",reason="upstream_5xx"}', values: "_x4 1+0x16" }
      - { series: 'parallax_monitor_reason{job="p",monitor="small",reason="tls_cert_expired"}', values: "1+0x20" }
      - { series: 'parallax_monitor_reason{job="p",monitor="tool",reason="tool_error"}', values: "1+0x20" }
      - { series: 'parallax_monitor_tool_outage{job="p",monitor="tool"}', values: "1+0x20" }
      - { series: 'parallax_monitor_weak_evidence{job="p",monitor="docs"}', values: "0+0x20" }
      - { series: 'parallax_monitor_weak_evidence{job="p",monitor="small"}', values: "1+0x20" }
      - { series: 'parallax_monitor_weak_evidence{job="p",monitor="tool"}', values: "1+0x20" }
    alert_rule_test:
      - alertname: ParallaxOutage
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: p, monitor: docs, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "docs is down: tcp_refused"
              description: "The server is failing for a quorum of independent agents. Run `parallax status docs` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=docs
          - exp_labels: { job: p, monitor: small, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "small is down: tls_cert_expired"
              description: "The server is failing for the agents that can vote. This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side. Run `parallax status small` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=small
          - exp_labels: { job: p, monitor: tool, state: outage, severity: critical, scope: tool }
            exp_annotations:
              summary: "A tool on tool is down: tool_error"
              description: "One tool is failing for the agents that can vote, but the rest of the server works. This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side. Run `parallax status tool` to see the tool and the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=tool
          - exp_labels: { job: p, monitor: old, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "old is down"
              description: "The server is failing for a quorum of independent agents. Run `parallax status old` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=old
      - alertname: ParallaxOutage
        eval_time: 4m
        exp_alerts:
          - exp_labels: { job: p, monitor: docs, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "docs is down: upstream_5xx"
              description: "The server is failing for a quorum of independent agents. Run `parallax status docs` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=docs
          - exp_labels: { job: p, monitor: small, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "small is down: tls_cert_expired"
              description: "The server is failing for the agents that can vote. This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side. Run `parallax status small` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=small
          - exp_labels: { job: p, monitor: tool, state: outage, severity: critical, scope: tool }
            exp_annotations:
              summary: "A tool on tool is down: tool_error"
              description: "One tool is failing for the agents that can vote, but the rest of the server works. This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side. Run `parallax status tool` to see the tool and the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=tool
          - exp_labels: { job: p, monitor: old, state: outage, severity: critical, scope: protocol }
            exp_annotations:
              summary: "old is down"
              description: "The server is failing for a quorum of independent agents. Run `parallax status old` to see the error."
              runbook_url: https://runbooks.example.com/ParallaxOutage.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=old
    promql_expr_test:
      - expr: count_over_time(ALERTS{monitor="docs"}[15m])
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage",alertstate="firing",job="p",monitor="docs",scope="protocol",severity="critical",state="outage"}', value: 10 }

  # Every probe fails for three agents at one provider. `small` gets an outage verdict, which is its
  # only page. `strict` has no verdict, so its burn-rate page must not deny an outage.
  - name: small fleet with a stopped server
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="small"}', values: "1+0x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="small",state="outage"}', values: "1+0x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="small",region="eu",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="small",region="us",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="small",region="ap",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="strict"}', values: "1+0x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="strict",state="unknown"}', values: "1+0x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="eu",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="us",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="ap",outcome="failed",reason="tcp_refused"}', values: "0+1x30" }
    promql_expr_test:
      - expr: count by (alertname, monitor) (count_over_time(ALERTS{alertstate="firing",severity="critical"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage",monitor="small"}', value: 1 }
          - { labels: '{alertname="ParallaxErrorBudgetBurnsFast",monitor="strict"}', value: 1 }
    alert_rule_test:
      - alertname: ParallaxErrorBudgetBurnsFast
        eval_time: 13m
        exp_alerts:
          - exp_labels: { job: p, monitor: strict, severity: critical }
            exp_annotations:
              summary: "strict has a high error rate in every region"
              description: "The server is using its monthly error budget 1k times as fast as its SLO allows. It may be down: the agents give too little evidence for a verdict. Run `parallax status strict`."
              runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsFast.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=strict

  # A monitor with a high error rate is paused after 90 minutes. Its failures are still within the
  # windows of both burn-rate alerts.
  - name: paused monitor
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1+0x120" }
      - { series: 'parallax_monitor_paused{job="p",monitor="docs"}', values: "0+0x89 1+0x30" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="failed"}', values: "0+1x89 stale" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="ok"}', values: "0+1x89 stale" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="us",outcome="failed"}', values: "0+1x89 stale" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="us",outcome="ok"}', values: "0+1x89 stale" }
    alert_rule_test:
      - alertname: ParallaxErrorBudgetBurnsFast
        eval_time: 80m
        exp_alerts:
          - exp_labels: { job: p, monitor: docs, severity: critical }
            exp_annotations:
              summary: "docs has a high error rate in every region"
              description: "The server is using its monthly error budget 500 times as fast as its SLO allows. No outage has been declared. Look for a broken replica or a bad release."
              runbook_url: https://runbooks.example.com/ParallaxErrorBudgetBurnsFast.md
              dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor=docs
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS[25m])', eval_time: 120m, exp_samples: [] }

  # These alerts ignore brief problems and fire only when the problem persists.
  - name: delayed verdict alerts
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="slow"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="limited"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="blind"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="slow",state="degraded"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="limited",state="rate_limited"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="blind",state="unknown"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="inside"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="inside",state="unknown"}', values: "1+0x60" }
      - { series: 'parallax_monitor_independent_witnesses{job="p",instance="a",monitor="inside"}', values: "1+0x60" }
      - { series: 'parallax_monitor_region_state{job="p",instance="a",monitor="inside",region="eu",state="ok"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="turned-away"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="turned-away",state="unknown"}', values: "1+0x60" }
      - { series: 'parallax_monitor_independent_witnesses{job="p",instance="a",monitor="turned-away"}', values: "1+0x60" }
      - { series: 'parallax_monitor_region_state{job="p",instance="a",monitor="turned-away",region="eu",state="blocked"}', values: "1+0x60" }
      - { series: 'parallax_monitor_region_state{job="p",instance="a",monitor="blind",region="eu",state="failing"}', values: "1+0x60" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname, monitor, region) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="ParallaxDegraded",monitor="slow"}', value: 1 }
          - { labels: '{alertname="ParallaxRateLimited",monitor="limited"}', value: 1 }
          - { labels: '{alertname="ParallaxRegionFailing",monitor="blind",region="eu"}', value: 1 }
      # `inside` is strict with a single witness, so it has no verdict, but the witness reports success. The
      # single witness of `turned-away` is denied access, so that server's state really is unknown.
      - expr: count by (alertname, monitor) (ALERTS{alertstate="firing",monitor=~"blind|inside|turned-away"})
        eval_time: 16m
        exp_samples:
          - { labels: '{alertname="ParallaxRegionFailing",monitor="blind"}', value: 1 }
          - { labels: '{alertname="ParallaxUnknown",monitor="blind"}', value: 1 }
          - { labels: '{alertname="ParallaxUnknown",monitor="turned-away"}', value: 1 }

  # Every probe fails during an hour of maintenance. No alert fires then or afterwards.
  - name: maintenance
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x200" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs"}', values: "1+0x200" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="maintenance"}', values: "1+0x60 0+0x140" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="up"}', values: "0+0x60 1+0x140" }
      - { series: 'parallax_monitor_region_state{job="p",instance="a",monitor="docs",region="eu",state="failing"}', values: "1+0x60 0+0x140" }
      - { series: 'parallax_probe_results_total{job="p",instance="a",monitor="docs",region="eu",outcome="failed",reason="tcp_refused"}', values: "0+2x60 120+0x140" }
      - { series: 'parallax_probe_results_total{job="p",instance="a",monitor="docs",region="eu",outcome="ok"}', values: "0+0x60 0+2x140" }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 50m, exp_samples: [] }
      - { expr: 'ALERTS', eval_time: 62m, exp_samples: [] }
      - { expr: 'count_over_time(ALERTS[3h])', eval_time: 200m, exp_samples: [] }

  # 5 % of all probes fail, which is a burn rate of 5 at 99 % and of 50 at 99.9 %. An SLO takes
  # precedence over the `slo` label and over the default.
  - name: objective of an SLO
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="relaxed"}', values: "1+0x60" }
      - { series: 'parallax_monitor_slo_objective_ratio{job="p",instance="a",monitor="relaxed"}', values: "0.99+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relaxed",region="eu",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relaxed",region="eu",outcome="ok"}', values: "0+95x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relaxed",region="us",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relaxed",region="us",outcome="ok"}', values: "0+95x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="strict",label_slo="99"}', values: "1+0x60" }
      - { series: 'parallax_monitor_slo_objective_ratio{job="p",instance="a",monitor="strict"}', values: "0.999+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="eu",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="eu",outcome="ok"}', values: "0+95x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="us",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="strict",region="us",outcome="ok"}', values: "0+95x60" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="labelled",label_slo="99"}', values: "1+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="labelled",region="eu",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="labelled",region="eu",outcome="ok"}', values: "0+95x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="labelled",region="us",outcome="failed"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="labelled",region="us",outcome="ok"}', values: "0+95x60" }
    promql_expr_test:
      - expr: round(monitor:parallax_error_budget:burn_rate1h)
        eval_time: 50m
        exp_samples:
          - { labels: '{job="p",monitor="relaxed"}', value: 5 }
          - { labels: '{job="p",monitor="strict"}', value: 50 }
          - { labels: '{job="p",monitor="labelled"}', value: 5 }
      - expr: count by (alertname, monitor) (ALERTS{alertstate="firing",alertname=~".*Burns.*"})
        eval_time: 50m
        exp_samples: [{ labels: '{alertname="ParallaxErrorBudgetBurnsFast",monitor="strict"}', value: 1 }]

  # Only `flaky` pages: 5 % of its probes fail in every region, without an outage. `far` fails in one
  # region only, `walled` denies access, `lax` has a 99 % SLO, and `docs` had an outage. `back` had
  # an outage and one more failure later. `inside` is probed from a single region.
  - name: fast burn
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="flaky",label_team="web"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="back"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="inside"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="far"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="walled"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="lax",label_slo="99"}', values: "1+0x120" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs"}', values: "1+0x120" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="outage"}', values: "0+0x60 1+0x10 0+0x50" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="back",state="outage"}', values: "0+0x60 1+0x9 0+0x49" }
      - { series: 'parallax_probe_results_total{job="p",monitor="back",region="eu",outcome="ok"}', values: "0+1x60 60+0x9 61+1x49" }
      - { series: 'parallax_probe_results_total{job="p",monitor="back",region="us",outcome="ok"}', values: "0+1x60 60+0x9 61+1x49" }
      - { series: 'parallax_probe_results_total{job="p",monitor="back",region="eu",outcome="failed"}', values: "0+0x60 1+1x9 10+0x41 11+0x7" }
      - { series: 'parallax_probe_results_total{job="p",monitor="back",region="us",outcome="failed"}', values: "0+0x60 1+1x9 10+0x49" }
      - { series: 'parallax_probe_results_total{job="p",monitor="inside",region="eu",outcome="failed"}', values: "0+5x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="inside",region="eu",outcome="ok"}', values: "0+95x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="flaky",region="eu",outcome="failed"}', values: "0+5x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="flaky",region="eu",outcome="ok"}', values: "0+95x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="flaky",region="us",outcome="failed"}', values: "0+5x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="flaky",region="us",outcome="ok"}', values: "0+95x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="far",region="eu",outcome="failed"}', values: "0+100x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="far",region="us",outcome="ok"}', values: "0+100x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="walled",region="eu",outcome="failed",reason="auth_required"}', values: "0+100x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="lax",region="eu",outcome="failed"}', values: "0+5x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="lax",region="eu",outcome="ok"}', values: "0+95x120" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="failed"}', values: "0+0x60 0+100x10 1000+0x50" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="ok"}', values: "0+100x60 6000+0x10 6000+100x50" }
    promql_expr_test:
      - expr: count by (alertname, severity, monitor, label_team) (ALERTS{alertstate="firing",alertname=~".*Burns.*"})
        eval_time: 50m
        exp_samples:
          - { labels: '{alertname="ParallaxErrorBudgetBurnsFast",severity="critical",monitor="flaky",label_team="web"}', value: 1 }
      - expr: count by (monitor) (count_over_time(ALERTS{alertstate="firing",alertname="ParallaxErrorBudgetBurnsFast"}[2h]))
        eval_time: 120m
        exp_samples: [{ labels: '{monitor="flaky"}', value: 1 }]

  # Two regions each probe every 10 minutes, at different times, and every second probe fails.
  - name: fast burn with a long probe interval
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x180" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="rare"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="rare",region="eu",outcome="failed"}', values: "0+0x0 1+0x19 2+0x19 3+0x19 4+0x19 5+0x19 6+0x19 7+0x19 8+0x19 9+0x19" }
      - { series: 'parallax_probe_results_total{job="p",monitor="rare",region="eu",outcome="ok"}', values: "0+0x10 1+0x19 2+0x19 3+0x19 4+0x19 5+0x19 6+0x19 7+0x19 8+0x19 9+0x19" }
      - { series: 'parallax_probe_results_total{job="p",monitor="rare",region="us",outcome="failed"}', values: "0+0x5 1+0x19 2+0x19 3+0x19 4+0x19 5+0x19 6+0x19 7+0x19 8+0x19 9+0x19" }
      - { series: 'parallax_probe_results_total{job="p",monitor="rare",region="us",outcome="ok"}', values: "0+0x15 1+0x19 2+0x19 3+0x19 4+0x19 5+0x19 6+0x19 7+0x19 8+0x19 9+0x19" }
    promql_expr_test:
      - expr: count by (monitor) (count_over_time(ALERTS{alertstate="firing",alertname="ParallaxErrorBudgetBurnsFast"}[3h]))
        eval_time: 180m
        exp_samples: [{ labels: '{monitor="rare"}', value: 1 }]

  # Each region of `young` and `old` has one failed probe, and those of `busy` have 10 in one minute.
  - name: a brief fault burns no budget fast
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x180" }
      - { series: 'parallax_monitor_info{job="p",monitor="young"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="young",region="eu",outcome="ok"}', values: "0+1x2 2+1x177" }
      - { series: 'parallax_probe_results_total{job="p",monitor="young",region="eu",outcome="failed"}', values: "0+0x2 1+0x177" }
      - { series: 'parallax_probe_results_total{job="p",monitor="young",region="us",outcome="ok"}', values: "0+1x2 2+1x177" }
      - { series: 'parallax_probe_results_total{job="p",monitor="young",region="us",outcome="failed"}', values: "0+0x2 1+0x177" }
      - { series: 'parallax_monitor_info{job="p",monitor="old"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="old",region="eu",outcome="ok"}', values: "0+1x99 99+1x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="old",region="eu",outcome="failed"}', values: "0+0x99 1+0x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="old",region="us",outcome="ok"}', values: "0+1x99 99+1x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="old",region="us",outcome="failed"}', values: "0+0x99 1+0x80" }
      - { series: 'parallax_monitor_info{job="p",monitor="busy"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="busy",region="eu",outcome="ok"}', values: "0+10x99 990+10x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="busy",region="eu",outcome="failed"}', values: "0+0x99 10+0x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="busy",region="us",outcome="ok"}', values: "0+10x99 990+10x80" }
      - { series: 'parallax_probe_results_total{job="p",monitor="busy",region="us",outcome="failed"}', values: "0+0x99 10+0x80" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertname="ParallaxErrorBudgetBurnsFast"}[3h])', eval_time: 180m, exp_samples: [] }

  # Half of the probes fail for 30 minutes. Then the probes stop, are refused or find an outage. From
  # minute 120 they succeed. The errors of `relapse` continue after its outage in minutes 5 to 9.
  - name: only successful probes end a fast burn
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x180" }
      - { series: 'parallax_monitor_info{job="p",monitor="silent"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="silent",region="eu",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="silent",region="eu",outcome="failed"}', values: "0+1x29 29+0x150" }
      - { series: 'parallax_probe_results_total{job="p",monitor="silent",region="us",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="silent",region="us",outcome="failed"}', values: "0+1x29 29+0x150" }
      - { series: 'parallax_monitor_info{job="p",monitor="refused"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="eu",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="eu",outcome="failed"}', values: "0+1x29 29+0x150" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="eu",outcome="failed",reason="forbidden"}', values: "0+0x29 2+2x89 180+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="us",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="us",outcome="failed"}', values: "0+1x29 29+0x150" }
      - { series: 'parallax_probe_results_total{job="p",monitor="refused",region="us",outcome="failed",reason="forbidden"}', values: "0+0x29 2+2x89 180+0x60" }
      - { series: 'parallax_monitor_info{job="p",monitor="down"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="down",region="eu",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="down",region="eu",outcome="failed"}', values: "0+1x29 31+2x89 209+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="down",region="us",outcome="ok"}', values: "0+1x29 29+0x89 30+1x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="down",region="us",outcome="failed"}', values: "0+1x29 31+2x89 209+0x60" }
      - { series: 'parallax_monitor_state{job="p",monitor="down",state="outage"}', values: "0+0x29 1+0x89 0+0x60" }
      - { series: 'parallax_monitor_info{job="p",monitor="relapse"}', values: "1+0x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relapse",region="eu",outcome="ok"}', values: "0+1x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relapse",region="eu",outcome="failed"}', values: "0+0x4 1+1x114 115+0x60" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relapse",region="us",outcome="ok"}', values: "0+1x180" }
      - { series: 'parallax_probe_results_total{job="p",monitor="relapse",region="us",outcome="failed"}', values: "0+0x4 1+1x114 115+0x60" }
      - { series: 'parallax_monitor_state{job="p",monitor="relapse",state="outage"}', values: "0+0x4 1+0x4 0+0x170" }
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertstate="firing",alertname="ParallaxErrorBudgetBurnsFast"}[90m]) >= 90)
        eval_time: 118m
        exp_samples: [{ labels: "{}", value: 4 }]
      - { expr: 'ALERTS{alertname="ParallaxErrorBudgetBurnsFast"}', eval_time: 170m, exp_samples: [] }

  - name: only a recovery ends an outage
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x180" }
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1+0x180" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="outage"}', values: "1+0x9 0+0x50" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="auth_walled"}', values: "0+0x9 1+0x9 0+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="rate_limited"}', values: "0+0x19 1+0x9 0+0x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="unknown"}', values: "0+0x29 1+0x9 0+0x9 1+0x10" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="up"}', values: "0+0x39 1+0x9 0+0x10" }
    promql_expr_test:
      - expr: count(count_over_time(ALERTS{alertname="ParallaxOutage"}[38m]) >= 38)
        eval_time: 39m
        exp_samples: [{ labels: "{}", value: 1 }]
      - { expr: 'count_over_time(ALERTS{alertname="ParallaxOutage"}[15m])', eval_time: 60m, exp_samples: [] }

  # A 0.5 % error rate for a day raises a warning and does not page.
  - name: slow burn
    interval: 2m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x800" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs"}', values: "1+0x800" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="failed"}', values: "0+5x800" }
      - { series: 'parallax_probe_results_total{job="p",monitor="docs",region="eu",outcome="ok"}', values: "0+995x800" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 30m, exp_samples: [] }
      - expr: count by (alertname, severity, monitor) (ALERTS{alertstate="firing"})
        eval_time: 1d
        exp_samples:
          - { labels: '{alertname="ParallaxErrorBudgetBurnsSlowly",severity="warning",monitor="docs"}', value: 1 }

  # Test time starts at 0, so the timestamp 432000 is 5 days away.
  - name: expiry and contract drift
    interval: 5m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="soon",label_team="web"}', values: "1+0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="later"}', values: "1+0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="changed",label_team="web"}', values: "1+0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="fine"}', values: "1+0x20" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="soon",region="eu"}', values: "432000+0x20" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="soon",region="us"}', values: "9000000+0x20" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="later",region="eu"}', values: "1728000+0x20" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="fine",region="eu"}', values: "2592000+0x20" }
      - { series: 'parallax_credential_expiry_timestamp_seconds{job="p",monitor="soon",label_team="web"}', values: "172800+0x20" }
      - { series: 'parallax_credential_expiry_timestamp_seconds{job="p",monitor="later"}', values: "864000+0x20" }
      - { series: 'parallax_credential_expiry_timestamp_seconds{job="p",monitor="fine"}', values: "1728000+0x20" }
      - { series: 'parallax_schema_drift_active{job="p",monitor="changed",class="breaking"}', values: "1+0x20" }
      - { series: 'parallax_schema_drift_active{job="p",monitor="fine",class="additive"}', values: "1+0x20" }
    promql_expr_test:
      - expr: count by (alertname, severity, monitor, label_team) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxCertificateExpires",severity="warning",monitor="soon",label_team="web"}', value: 1 }
          - { labels: '{alertname="ParallaxCertificateExpires",severity="info",monitor="later"}', value: 1 }
          - { labels: '{alertname="ParallaxCredentialExpires",severity="warning",monitor="soon",label_team="web"}', value: 1 }
          - { labels: '{alertname="ParallaxCredentialExpires",severity="info",monitor="later"}', value: 1 }
          - { labels: '{alertname="ParallaxContractDrift",severity="warning",monitor="changed",label_team="web"}', value: 1 }

  - name: short certificates alert only when their renewal is late
    interval: 5m
    input_series:
      - { series: 'parallax_monitor_info{job="p",monitor="45-days"}', values: "1x6" }
      - { series: 'parallax_probe_tls_cert_lifetime_seconds{job="p",monitor="45-days"}', values: "3888000x6" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="45-days",region="eu"}', values: "1296000x6" }
      - { series: 'parallax_monitor_info{job="p",monitor="45-days-late"}', values: "1x6" }
      - { series: 'parallax_probe_tls_cert_lifetime_seconds{job="p",monitor="45-days-late"}', values: "3888000x6" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="45-days-late",region="eu"}', values: "950400x6" }
      - { series: 'parallax_monitor_info{job="p",monitor="6-days"}', values: "1x6" }
      - { series: 'parallax_probe_tls_cert_lifetime_seconds{job="p",monitor="6-days"}', values: "518400x6" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="6-days",region="eu"}', values: "172800x6" }
      - { series: 'parallax_monitor_info{job="p",monitor="6-days-late"}', values: "1x6" }
      - { series: 'parallax_probe_tls_cert_lifetime_seconds{job="p",monitor="6-days-late"}', values: "518400x6" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="6-days-late",region="eu"}', values: "86400x6" }
      - { series: 'parallax_monitor_info{job="p",monitor="1-year"}', values: "1x6" }
      - { series: 'parallax_probe_tls_cert_lifetime_seconds{job="p",monitor="1-year"}', values: "31536000x6" }
      - { series: 'parallax_probe_tls_cert_expiry_timestamp_seconds{job="p",monitor="1-year",region="eu"}', values: "2592000x6" }
    promql_expr_test:
      - expr: count by (severity, monitor) (ALERTS{alertname="ParallaxCertificateExpires",alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{severity="info",monitor="45-days-late"}', value: 1 }
          - { labels: '{severity="warning",monitor="6-days-late"}', value: 1 }

  # The job `own` scrapes an agent directly, so its series have no `agent` label.
  - name: agents
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x120" }
      - { series: 'parallax_agent_fault{job="p",agent="gone",fault="silent"}', values: "1+0x120" }
      - { series: 'parallax_agent_fault{job="p",agent="cut",fault="self_test"}', values: "1+0x120" }
      - { series: 'parallax_agent_fault{job="p",agent="alone",fault="minority"}', values: "1+0x120" }
      - { series: 'parallax_agent_clock_offset_seconds{job="p",agent="early"}', values: "-8+0x120" }
      - { series: 'parallax_agent_clock_offset_seconds{job="p",agent="fine"}', values: "3+0x120" }
      - { series: 'parallax_agent_spool_in_memory{job="p",agent="full"}', values: "1+0x120" }
      - { series: 'parallax_agent_spool_in_memory{job="own"}', values: "1+0x120" }
      - { series: 'parallax_agent_spool_bytes{job="p",agent="behind"}', values: "250000000+0x120" }
      - { series: 'parallax_agent_spool_bytes{job="p",agent="fine"}', values: "1000000+0x120" }
      - { series: 'parallax_agent_gap_records_total{job="p",agent="lossy"}', values: "0+0x20 40+0x100" }
      - { series: 'parallax_monitor_independent_witnesses{job="p",monitor="weak"}', values: "3+0x120" }
      - { series: 'parallax_monitor_independent_witnesses{job="p",monitor="fine"}', values: "4+0x120" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: [] }
      - expr: count by (alertname, agent) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="ParallaxAgentSilent",agent="gone"}', value: 1 }
          - { labels: '{alertname="ParallaxAgentWithoutVote",agent="cut"}', value: 1 }
          - { labels: '{alertname="ParallaxAgentClock",agent="early"}', value: 1 }
          - { labels: '{alertname="ParallaxAgentSpool",agent="full"}', value: 1 }
          - { labels: '{alertname="ParallaxAgentSpool",agent="behind"}', value: 1 }
          - { labels: '{alertname="ParallaxEvidenceLost",agent="lossy"}', value: 1 }
      - expr: count by (severity) (ALERTS{alertstate="firing",alertname="ParallaxWeakQuorum"})
        eval_time: 61m
        exp_samples: [{ labels: '{severity="info"}', value: 1 }]

  - name: a channel fails for 20 minutes and another for 5
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x30" }
      - { series: 'parallax_channel_failing{job="p",instance="a",channel="ops"}', values: "1+0x20 0+0x10" }
      - { series: 'parallax_channel_failing{job="p",instance="a",channel="pager"}', values: "0+0x7 1+0x4 0+0x18" }
    promql_expr_test:
      - expr: count by (alertname, channel) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - { labels: '{alertname="ParallaxChannelFailing",channel="ops"}', value: 1 }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 25m, exp_samples: [] }

  - name: coordinator problems
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "0+0x20 _x20" }
      - { series: 'parallax_coordinator_ingest_lag_seconds{job="p",instance="a"}', values: "90+0x20 _x20" }
      - { series: 'parallax_coordinator_unexported_monitors{job="p",instance="a",series="all"}', values: "7+0x20 _x20" }
      - { series: 'parallax_coordinator_unexported_monitors{job="p",instance="a",series="phases"}', values: "0+0x20 _x20" }
      - { series: 'parallax_coordinator_monitors_dir_ok{job="p",instance="a"}', values: "0+0x20 _x20" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - { labels: '{alertname="ParallaxStoreRefuses"}', value: 1 }
          - { labels: '{alertname="ParallaxCoordinatorLag"}', value: 1 }
          - { labels: '{alertname="ParallaxSeriesDropped"}', value: 1 }
          - { labels: '{alertname="ParallaxMonitorsDirRefused"}', value: 1 }
      # The last samples go stale after 5 minutes, and the alert fires 2 minutes later.
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples:
          - { labels: '{alertname="ParallaxCoordinatorDown",severity="critical"}', value: 1 }

  # A healthy coordinator in another job does not suppress the alert.
  - name: one of two coordinators is down
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x20 _x40" }
      - { series: 'parallax_coordinator_store_ok{job="q",instance="b"}', values: "1+0x60" }
    promql_expr_test:
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: [] }
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 35m
        exp_samples: [{ labels: '{alertname="ParallaxCoordinatorDown",job="p"}', value: 1 }]

  - name: no coordinator was ever seen
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ParallaxCoordinatorDown"}', value: 1 }]

  # The minimal level has no series whose value is 0, and no reasons in the probe results. Replica b
  # holds the monitors, and the leader a exports the objective. `relaxed` stays within its budget.
  - name: paging alerts at the minimal level in a cluster
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x60" }
      - { series: 'parallax_monitor_slo_objective_ratio{job="p",instance="a",monitor="relaxed"}', values: "0.5+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="down"}', values: "1+0x60" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="down",state="outage"}', values: "_x10 1+0x19 stale" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="flaky"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="relaxed"}', values: "1+0x60" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="denied"}', values: "1+0x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="flaky",region="eu",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="flaky",region="eu",outcome="failed"}', values: "0+1x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="flaky",region="us",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="flaky",region="us",outcome="failed"}', values: "0+1x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="relaxed",region="eu",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="relaxed",region="eu",outcome="failed"}', values: "0+1x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="relaxed",region="us",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="relaxed",region="us",outcome="failed"}', values: "0+1x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="denied",region="eu",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="denied",region="eu",outcome="other"}', values: "0+1x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="denied",region="us",outcome="ok"}', values: "0+5x60" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="denied",region="us",outcome="other"}', values: "0+1x60" }
    promql_expr_test:
      - expr: count by (alertname, monitor, scope) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage",monitor="down",scope="protocol"}', value: 1 }
          - { labels: '{alertname="ParallaxErrorBudgetBurnsFast",monitor="flaky"}', value: 1 }
      - { expr: 'ALERTS{alertname="ParallaxOutage"}', eval_time: 33m, exp_samples: [] }

  # `docs` moves from replica a to b during its outage, and both export it for five minutes. After
  # that, a cannot be scraped.
  - name: a monitor moves between replicas
    interval: 1m
    input_series:
      - { series: 'up{job="p",instance="a"}', values: "1+0x14 0+0x25" }
      - { series: 'up{job="p",instance="b"}', values: "1+0x40" }
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x14 stale" }
      - { series: 'parallax_coordinator_store_ok{job="p",instance="b"}', values: "1+0x40" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="docs"}', values: "1+0x14 stale" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="docs"}', values: "_x10 1+0x30" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="docs",state="outage"}', values: "1+0x14 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="docs",state="outage"}', values: "_x10 1+0x30" }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="ParallaxOutage"}', value: 1 }]
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage"}', value: 1 }
          - { labels: '{alertname="ParallaxReplicaDown",instance="a"}', value: 1 }
      # The outage alert has fired without a break.
      - expr: max by (monitor) (count_over_time(ALERTS{alertname="ParallaxOutage"}[1h]))
        eval_time: 30m
        exp_samples: [{ labels: '{monitor="docs"}', value: 31 }]

  # Replica a, the leader, loses the database in minute 5, and b takes over within 15 s. In minute 10,
  # b loses the database too. Both are back in minute 15.
  - name: replicas lose the database
    interval: 15s
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="b"}', values: "1+0x80" }
      - { series: 'parallax_cluster_has_lease{job="p",instance="a"}', values: "1+0x19 0+0x39 1+0x20" }
      - { series: 'parallax_cluster_has_lease{job="p",instance="b"}', values: "1+0x39 0+0x19 1+0x20" }
      - { series: 'parallax_cluster_is_leader{job="p",instance="a"}', values: "1+0x19 0+0x60" }
      - { series: 'parallax_cluster_is_leader{job="p",instance="b"}', values: "0+0x20 1+0x18 0+0x19 1+0x20" }
      - { series: 'parallax_cluster_shards{job="p",instance="a"}', values: "128+0x19 0+0x39 128+0x20" }
      - { series: 'parallax_cluster_shards{job="p",instance="b"}', values: "128+0x20 256+0x18 0+0x19 128+0x20" }
    promql_expr_test:
      # The failover has not paged.
      - expr: count by (alertname, instance) (last_over_time(ALERTS{alertstate="firing"}[9m]))
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="ParallaxReplicaWithoutLease",instance="a"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 11m
        exp_samples:
          - { labels: '{alertname="ParallaxShardsUnowned"}', value: 1 }
          - { labels: '{alertname="ParallaxNoLeader"}', value: 1 }
      - { expr: ALERTS, eval_time: 16m, exp_samples: [] }

  - name: some shards have no owner
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x5" }
      - { series: 'parallax_cluster_is_leader{job="p",instance="a"}', values: "1+0x5" }
      - { series: 'parallax_cluster_shards{job="p",instance="a"}', values: "86+0x5" }
      - { series: 'parallax_cluster_shards{job="p",instance="b"}', values: "85+0x5" }
      - { series: 'parallax_cluster_shards{job="healthy",instance="c"}', values: "256+0x5" }
    alert_rule_test:
      - { alertname: ParallaxNoLeader, eval_time: 2m, exp_alerts: [] }
      - alertname: ParallaxShardsUnowned
        eval_time: 2m
        exp_alerts:
          - exp_labels: { job: p, severity: critical }
            exp_annotations:
              summary: "85 of the cluster's 256 shards have no owner that can be scraped"
              description: "Outages of the monitors in these shards will not raise alerts. If all shards are affected, the usual cause is that PostgreSQL is unavailable. Agents continue to probe and buffer their results."
              runbook_url: https://runbooks.example.com/ParallaxShardsUnowned.md
              dashboard_url: https://grafana.example.com/d/parallax-coordinator

  - name: an availability incident and its verdicts are one alert
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x30" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh"}', values: "0+0x30" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="lockout",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="lockout",kind="availability"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="lockout",state="auth_walled"}', values: "0 1+0x8 0+0x20" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="issuer",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="issuer",kind="availability"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="issuer",state="up"}', values: "1+0x30" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="worse",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="worse",kind="availability"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="worse",state="auth_walled"}', values: "0 1+0x3 0+0x25" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="worse",state="outage"}', values: "0+0x4 1+0x4 0+0x20" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="challenged",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="challenged",kind="availability"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="challenged",state="outage"}', values: "0 1 1 0+0x27" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="challenged",state="auth_walled"}', values: "1 0 0 1+0x27" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="tool",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="tool",kind="availability",scope="tool"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="b",monitor="tool",state="outage"}', values: "0 0 1 1 0+0x26" }
      - { series: 'parallax_monitor_tool_outage{job="p",instance="b",monitor="tool"}', values: "0 0 1 1 0+0x26" }
      - { series: 'parallax_monitor_info{job="p",instance="a",monitor="wider",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="wider",kind="availability",scope="tool"}', values: "_ 1 1 1 stale" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="wider",kind="availability",scope="protocol"}', values: "_x4 1+0x6 stale" }
      - { series: 'parallax_monitor_state{job="p",instance="a",monitor="wider",state="outage"}', values: "0 1 1 1 0+0x26" }
      - { series: 'parallax_monitor_tool_outage{job="p",instance="a",monitor="wider"}', values: "0 1 1 1 0+0x26" }
    promql_expr_test:
      # The number of minutes for which each alert has paged.
      - expr: sum without (job, severity, alertstate) (count_over_time(ALERTS{severity="critical",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxOutage",monitor="lockout",label_team="web",state="outage",scope="protocol"}', value: 10 }
          - { labels: '{alertname="ParallaxOutage",monitor="issuer",label_team="web",state="outage",scope="protocol"}', value: 10 }
          - { labels: '{alertname="ParallaxOutage",monitor="worse",label_team="web",state="outage",scope="protocol"}', value: 10 }
          - { labels: '{alertname="ParallaxOutage",monitor="challenged",label_team="web",state="outage",scope="protocol"}', value: 11 }
          - { labels: '{alertname="ParallaxOutage",monitor="tool",label_team="web",state="outage",scope="tool"}', value: 10 }
          - { labels: '{alertname="ParallaxOutage",monitor="wider",label_team="web",state="outage",scope="tool"}', value: 5 }
          - { labels: '{alertname="ParallaxOutage",monitor="wider",label_team="web",state="outage",scope="protocol"}', value: 7 }

  - name: other critical incidents page, and a drill hides none
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1+0x30" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh"}', values: "0+0x30" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="docs",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="docs",kind="mesh"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="docs",kind="drill"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_monitor_info{job="p",instance="b",monitor="slow",label_team="web"}', values: "1+0x30" }
      - { series: 'parallax_monitor_critical_incident{job="p",instance="a",monitor="slow",kind="slo"}', values: "_ 1+0x9 stale" }
      - { series: 'parallax_probe_results_total{job="p",instance="b",monitor="slow",region="eu",outcome="ok"}', values: "0+1x30" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh",reason="shards_unserved"}', values: "_ 1+0x9 stale" }
    promql_expr_test:
      # The number of minutes for which each alert has paged.
      - expr: sum without (job, severity, alertstate) (count_over_time(ALERTS{severity="critical",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxCriticalIncident",monitor="docs",label_team="web",kind="mesh"}', value: 11 }
          - { labels: '{alertname="ParallaxCriticalIncident",monitor="docs",label_team="web",kind="drill"}', value: 11 }
          - { labels: '{alertname="ParallaxErrorBudgetBurnsFast",monitor="slow",label_team="web"}', value: 8 }
          - { labels: '{alertname="ParallaxCriticalIncident",kind="mesh",reason="shards_unserved",scope="mesh"}', value: 10 }

  - name: a full disk pages
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1 0+0x9 1+0x19" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh"}', values: "0+0x30" }
    promql_expr_test:
      # The number of minutes for which each alert has paged.
      - expr: sum without (job, severity, alertstate) (count_over_time(ALERTS{severity="critical",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxStoreRefuses",instance="a"}', value: 10 }

  - name: a database outage pages once
    interval: 1m
    input_series:
      - { series: 'parallax_coordinator_store_ok{job="p",instance="a"}', values: "1 0+0x9 1+0x19" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh"}', values: "0+0x30" }
      - { series: 'parallax_cluster_shards{job="p",instance="a"}', values: "256 256 0+0x8 256+0x19" }
      - { series: 'parallax_mesh_critical_incidents{job="p",instance="a",kind="mesh",reason="shards_unserved"}', values: "_x7 1+0x5 stale" }
    promql_expr_test:
      # The number of minutes for which each alert has paged.
      - expr: sum without (job, severity, alertstate) (count_over_time(ALERTS{severity="critical",alertstate="firing"}[30m]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ParallaxShardsUnowned"}', value: 8 }
