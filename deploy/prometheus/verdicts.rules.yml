# Alerts on monitor verdicts. The coordinator has already confirmed a verdict, so outage alerts have
# no `for` delay. `critical` pages, `warning` can wait for working hours, and `info` is for tickets.
groups:
  - name: parallax-verdicts
    rules:
      # The `team` label of each monitor, used to route its alerts. After a monitor's labels change,
      # the old and new series overlap for a few minutes, so `topk` selects one of them. Every alert
      # about a monitor joins this series, so omitting paused monitors here ends all of their alerts,
      # including those that look back over a window.
      - record: monitor:parallax_monitor_team:info
        expr: |
          topk by (job, monitor) (1, max by (job, monitor, label_team) (parallax_monitor_info))
          unless on (job, monitor) parallax_monitor_paused == 1
      # The current verdict of each monitor.
      - record: monitor:parallax_monitor_state:active
        expr: |
          max by (job, monitor, state) (parallax_monitor_state == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
      # The kinds of critical incident that each monitor is in. Each kind raises one alert:
      # `availability` raises ParallaxOutage, `slo` raises ParallaxErrorBudgetBurnsFast, and the others
      # raise ParallaxCriticalIncident. A fault that a rule also finds by itself is therefore one alert,
      # whichever finds it first.
      - record: monitor:parallax_monitor_critical_incident:active
        expr: |
          max by (job, monitor, kind) (parallax_monitor_critical_incident)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info

      # `keep_firing_for: 1m` prevents alerts from resolving during a coordinator restart.
      # The `scope` label makes the two outage alerts distinct, so that a tool outage that grows
      # into a full outage or a lockout pages again. The failure reason is in the annotations, because
      # a label would start a new alert, and page again, whenever the reason changes.
      # An outage alert keeps firing during its incident. While no coordinator exports incidents, it
      # keeps firing if the server refuses probes or has no verdict, because that shows no recovery.
      # An incident without an outage verdict, such as a lockout, has the same labels and the value 2.
      # It waits 30 s, because the verdict of a tool outage may come from a replica that is scraped later.
      - alert: ParallaxOutage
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
        labels: { severity: critical, scope: protocol }
        annotations:
          summary: >-
            {{ $labels.monitor }} {{ if eq $value 2.0 }}has a critical incident{{ else }}is down{{ end }}{{ with printf "parallax_monitor_reason{job=%q,monitor=%q,reason!=''}" $labels.job $labels.monitor | query }}: {{ . | first | label "reason" }}{{ end }}
          description: >-
            {{ if eq $value 2.0 -}}
            Clients are refused or cannot log in, or a recovery has not lasted long enough to end the incident.
            {{- else if printf "parallax_monitor_weak_evidence{job=%q,monitor=%q} == 1" $labels.job $labels.monitor | query -}}
            The server is failing for the agents that can vote.
            This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side.
            {{- else -}}
            The server is failing for a quorum of independent agents.
            {{- end }}
            Run `parallax status {{ $labels.monitor }}` to see the error.
          runbook_url: https://runbooks.example.com/ParallaxOutage.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      - alert: ParallaxOutage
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
        labels: { severity: critical, scope: tool }
        annotations:
          summary: >-
            A tool on {{ $labels.monitor }} {{ if eq $value 2.0 }}has a critical incident{{ else }}is down{{ end }}{{ with printf "parallax_monitor_reason{job=%q,monitor=%q,reason!=''}" $labels.job $labels.monitor | query }}: {{ . | first | label "reason" }}{{ end }}
          description: >-
            {{ if eq $value 2.0 -}}
            Clients are refused or cannot log in, or a recovery has not lasted long enough to end the incident.
            {{- else if printf "parallax_monitor_weak_evidence{job=%q,monitor=%q} == 1" $labels.job $labels.monitor | query -}}
            One tool is failing for the agents that can vote, but the rest of the server works.
            This is weak evidence, because the monitor has too few independent agents or canaries to rule out a fault on their side.
            {{- else -}}
            One tool is failing for a quorum of independent agents, but the rest of the server works.
            {{- end }}
            Run `parallax status {{ $labels.monitor }}` to see the tool and the error.
          runbook_url: https://runbooks.example.com/ParallaxOutage.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      - alert: ParallaxCriticalIncident
        expr: monitor:parallax_monitor_critical_incident:active{kind!~"availability|slo"}
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: >-
            {{ if eq $labels.kind "mesh" }}Parallax cannot see {{ $labels.monitor }}
            {{- else }}{{ $labels.monitor }} has a critical incident ({{ $labels.kind }}){{ end }}
          description: &incident >-
            {{ if eq $labels.kind "drill" }}This is a test of alerting. It needs no action.
            {{- else }}Run `parallax incident list` to see the incident.{{ end }}
          runbook_url: https://runbooks.example.com/ParallaxCriticalIncident.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      # Incidents without a monitor. The delay lets the alerts of unwatched monitors reach Alertmanager
      # first. Unserved shards are left to the cluster's alerts, until 5 minutes after those end.
      - alert: ParallaxCriticalIncident
        expr: |
          max by (job, kind, reason) (parallax_mesh_critical_incidents) > 0
          unless on (job, reason) (
            parallax_mesh_critical_incidents{reason="shards_unserved"}
            and on (job) last_over_time(ALERTS{alertname=~"Parallax(ShardsUnowned|NoLeader)",alertstate="firing"}[5m])
          )
        for: 1m
        keep_firing_for: 1m
        labels: { severity: critical, scope: mesh }
        annotations:
          summary: "Parallax has a critical incident ({{ or $labels.reason $labels.kind }})"
          description: *incident
          runbook_url: https://runbooks.example.com/ParallaxCriticalIncident.md
          dashboard_url: https://grafana.example.com/d/parallax-coordinator

      - alert: ParallaxPartial
        expr: monitor:parallax_monitor_state:active{state="partial"} == 1
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is failing for some clients"
          description: "The server fails for some agents, and their network paths do not explain it. An edge or a server instance is probably broken. Run `parallax status {{ $labels.monitor }}` to see which."
          runbook_url: https://runbooks.example.com/ParallaxPartial.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      # The current place of each regional fault. `place` is absent if the place is not known.
      - record: monitor:parallax_monitor_fault_place:regional
        expr: |
          topk by (job, monitor) (1, max by (job, monitor, place) (parallax_monitor_fault_place))
          and on (job, monitor) monitor:parallax_monitor_state:active{state="regional"}
          or on (job, monitor) max by (job, monitor) (monitor:parallax_monitor_state:active{state="regional"})
      # The place with which each regional fault alerts. A place grows while agents confirm the fault,
      # and a new label would start a new alert, so the first operand of `or` keeps the previous value.
      # It ends with another verdict, or when a single region, provider or agent replaces another of
      # its kind. A new fault must last 30 s, unless the same place also failed in the last 5 minutes.
      - record: monitor:parallax_monitor_fault_place:alerting
        expr: |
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
      # The summary has the current place.
      - alert: ParallaxRegional
        expr: |
          monitor:parallax_monitor_state:active{state="regional"}
          * on (job, monitor) group_left (place) topk by (job, monitor) (1, monitor:parallax_monitor_fault_place:alerting)
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: >-
            {{ $labels.monitor }} is unreachable from {{ with printf "parallax_monitor_fault_place{job=%q,monitor=%q}" $labels.job $labels.monitor | query }}{{ . | first | label "place" }}{{ else }}{{ or $labels.place `some regions or providers` }}{{ end }}
          description: "The server works for other agents. Run `parallax status {{ $labels.monitor }}` to see the error, and which regions or providers are affected."
          runbook_url: https://runbooks.example.com/ParallaxRegional.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      - alert: ParallaxDegraded
        expr: monitor:parallax_monitor_state:active{state="degraded"} == 1
        for: 10m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is degraded"
          description: "For 10 minutes, the server has been slow, failing intermittently or failing checks. Run `parallax status {{ $labels.monitor }}` to see the reason."
          runbook_url: https://runbooks.example.com/ParallaxDegraded.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      - alert: ParallaxAuthWalled
        expr: monitor:parallax_monitor_state:active{state="auth_walled"} == 1
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is denying access to probes"
          description: "The monitor's credential is missing or invalid, or a firewall is blocking the agents. Parallax cannot detect an outage of this server until access is restored."
          runbook_url: https://runbooks.example.com/ParallaxAuthWalled.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      - alert: ParallaxRateLimited
        expr: monitor:parallax_monitor_state:active{state="rate_limited"} == 1
        for: 10m
        keep_firing_for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is rate-limiting probes"
          description: "The server has been rate-limiting a quorum of agents for 10 minutes. Parallax cannot tell whether it works for users. Raise the limit or probe less often."
          runbook_url: https://runbooks.example.com/ParallaxRateLimited.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}

      # A strict monitor (`policy.strict`) that has only a single independent witness never has a
      # verdict. It is excluded while its region has a result, because ParallaxRegionFailing covers
      # its failures. It is not excluded if the server denies access to that witness.
      - alert: ParallaxUnknown
        expr: |
          monitor:parallax_monitor_state:active{state="unknown"} == 1
          unless on (job, monitor) (
            max by (job, monitor) (parallax_monitor_independent_witnesses) == 1
            and on (job, monitor) sum by (job, monitor) (parallax_monitor_region_state{state=~"ok|degraded|failing"}) > 0
          )
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The state of {{ $labels.monitor }} is unknown"
          description: "For 15 minutes, no agent has been able to watch this monitor, or the agents have provided too little evidence for a verdict, so an outage could be missed. Run `parallax status {{ $labels.monitor }}` to see the cause and the fix."
          runbook_url: https://runbooks.example.com/ParallaxUnknown.md
          dashboard_url: https://grafana.example.com/d/parallax-agents

      # Covers failing regions when there are too few witnesses elsewhere for a verdict.
      - alert: ParallaxRegionFailing
        expr: |
          (max by (job, monitor, region) (parallax_monitor_region_state{state="failing"}) == 1)
          * on (job, monitor) group_left (label_team) monitor:parallax_monitor_team:info
          unless on (job, monitor) monitor:parallax_monitor_state:active{state="maintenance"}
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.monitor }} is failing from region {{ $labels.region }}"
          description: "For 5 minutes, probes have been failing for every agent in this region that is eligible to vote. Check whether the server works from other regions."
          runbook_url: https://runbooks.example.com/ParallaxRegionFailing.md
          dashboard_url: https://grafana.example.com/d/parallax-monitor?var-monitor={{ $labels.monitor }}&var-region={{ $labels.region }}
