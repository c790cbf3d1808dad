# Unit tests for ParallaxRegional, whose timing needs the evaluation interval of prometheus.yml.
# Run them with `promtool test rules regional.test.yml`.
rule_files: [verdicts.rules.yml]
evaluation_interval: 15s

tests:
  # `eu` is cut off for two minutes. `us` follows 30 s later, or so soon that no scrape sees a recovery.
  - name: a fault in an unrelated place is a new alert
    interval: 15s
    input_series:
      - { series: 'parallax_monitor_info{job="p",monitor="gap"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="gap",state="regional"}', values: "1x7 0 0 1x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="gap",state="up"}', values: "0x7 1 1 0x30" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="gap",place="region:eu"}', values: "1x7 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="gap",place="region:us"}', values: "_x10 1x30" }
      - { series: 'parallax_monitor_info{job="p",monitor="direct"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="direct",state="regional"}', values: "1x40" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="direct",place="region:eu"}', values: "1x7 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="direct",place="region:us"}', values: "_x8 1x32" }
      - { series: 'parallax_monitor_info{job="p",monitor="provider"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="provider",state="regional"}', values: "1x7 0 0 1x30" }
      - { series: 'parallax_monitor_state{job="p",monitor="provider",state="up"}', values: "0x7 1 1 0x30" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="provider",place="region:eu"}', values: "1x7 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="provider",place="region:us"}', values: "_x10 1 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="provider",place="provider:aws"}', values: "_x11 1x29" }
    promql_expr_test:
      - expr: count by (monitor, place) (ALERTS{alertname="ParallaxRegional"})
        eval_time: 4m
        exp_samples:
          - { labels: '{monitor="gap",place="region:us"}', value: 1 }
          - { labels: '{monitor="direct",place="region:us"}', value: 1 }
          - { labels: '{monitor="provider",place="provider:aws"}', value: 1 }
      - expr: count by (monitor) (count_over_time(ALERTS{alertname="ParallaxRegional"}[9m]))
        eval_time: 9m
        exp_samples:
          - { labels: '{monitor="gap"}', value: 2 }
          - { labels: '{monitor="direct"}', value: 2 }
          - { labels: '{monitor="provider"}', value: 2 }

  # Scrapes see a fault of 25 s once or twice. `docs` and `unplaced` have one every minute.
  - name: repeated short regional faults fire
    interval: 15s
    input_series:
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="regional"}', values: "1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="up"}', values: "0 0 1 1 0 0 1 1 0 0 1 1 0 0 1 1 0 0 1x20" }
      - series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="region:eu"}'
        values: "1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale _ 1 1 stale"
      - { series: 'parallax_monitor_info{job="p",monitor="unplaced"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="unplaced",state="regional"}', values: "1 0 0 0 1 0 0 0 1 0 0 0 1 0 0 0 1 0x20" }
      - { series: 'parallax_monitor_info{job="p",monitor="once"}', values: "1+0x40" }
      - { series: 'parallax_monitor_state{job="p",monitor="once",state="regional"}', values: "0x3 1 1 0x30" }
    promql_expr_test:
      # From the second fault on, the alert fires at every evaluation.
      - expr: max by (monitor, place) (count_over_time(ALERTS{alertname="ParallaxRegional"}[5m]))
        eval_time: 4m
        exp_samples:
          - { labels: '{monitor="docs",place="region:eu"}', value: 13 }
          - { labels: '{monitor="unplaced"}', value: 13 }
      - { expr: 'ALERTS{alertname="ParallaxRegional"}', eval_time: 6m, exp_samples: [] }

  # The place has grown before the coordinator restarts.
  - name: a regional alert keeps its place during a restart
    interval: 15s
    input_series:
      - { series: 'parallax_monitor_info{job="p",monitor="docs"}', values: "1x7 stale 1x20" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="regional"}', values: "1x7 stale 0 1x19" }
      - { series: 'parallax_monitor_state{job="p",monitor="docs",state="unknown"}', values: "0x7 stale 1 0x19" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="region:eu"}', values: "1x4 stale" }
      - { series: 'parallax_monitor_fault_place{job="p",monitor="docs",place="region:eu + region:us"}', values: "_x5 1x2 stale _ 1x19" }
    promql_expr_test:
      - expr: max by (place) (count_over_time(ALERTS{alertname="ParallaxRegional"}[6m]))
        eval_time: 5m
        exp_samples: [{ labels: '{place="region:eu"}', value: 19 }]
