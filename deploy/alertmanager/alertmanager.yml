# Example routes and inhibition rules. Replace the receivers at the end with your own.
route:
  receiver: chat
  # Warnings of the same name share one notification, because the failure of a hosting or network
  # provider affects many monitors at once.
  group_by: [alertname, label_team]
  # Alerts that resolve within this time send no notification.
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    - matchers: [severity = critical]
      receiver: pager
      # Each monitor pages by itself, and again if a tool outage widens (`scope`). Receivers such as
      # PagerDuty create one incident per group, and do not page for alerts that join it later.
      # If your receiver announces every change of a group, delete this line to group a team's outages.
      group_by: [alertname, label_team, job, monitor, scope, kind]
      # The coordinator has already confirmed the verdict. This delay lets inhibiting alerts arrive.
      group_wait: 5s
      # The longest extra delay for a resolution, or for an alert that joins a group that has paged.
      group_interval: 30s
      repeat_interval: 4h
      # To page a team based on the monitor's `team` label:
      # routes:
      #   - matchers: [label_team = billing]
      #     receiver: billing-pager
    - matchers: [severity = info]
      receiver: tickets
      group_wait: 10m
      group_interval: 1h
      repeat_interval: 4d
    # To send a team's remaining alerts to its own receiver:
    # - matchers: [label_team = billing]
    #   receiver: billing

inhibit_rules:
  # An outage suppresses less severe alerts for the same monitor.
  - source_matchers: [alertname = ParallaxOutage]
    target_matchers: ["alertname =~ 'Parallax(Partial|Regional|Degraded|RegionFailing|AuthWalled|RateLimited|Unknown|OpenWarning|ErrorBudgetBurns.+)'"]
    equal: [job, monitor]
  - source_matchers: ["alertname =~ 'Parallax(Partial|Regional)'"]
    target_matchers: ["alertname =~ 'Parallax(Degraded|RegionFailing)'"]
    equal: [job, monitor]
  - source_matchers: [alertname = ParallaxAuthWalled]
    target_matchers: [alertname = ParallaxCredentialExpires]
    equal: [job, monitor]
  - source_matchers: [alertname = ParallaxCriticalIncident, kind = mesh]
    target_matchers: [alertname = ParallaxUnknown]
    equal: [job, monitor]
  # When no agent works, the teams of the monitors are paged. Delete this rule if `scope = mesh` has
  # its own receiver.
  - source_matchers: [alertname = ParallaxCriticalIncident, kind = mesh, scope != mesh]
    target_matchers: [alertname = ParallaxCriticalIncident, reason = no_agents]
    equal: [job]
  # A silent agent no longer reports its faults, clock offset or spool size.
  - source_matchers: [alertname = ParallaxAgentSilent]
    target_matchers: ["alertname =~ 'ParallaxAgent(WithoutVote|Clock|Spool)'"]
    equal: [job, agent]
  # A warning that names the cause of an agent's fault replaces the alert about its effect.
  - source_matchers: [alertname = ParallaxOpenWarning, "reason =~ 'agent_(dns|proxy)'"]
    target_matchers: [alertname = ParallaxAgentWithoutVote, fault = self_test]
    equal: [job, agent]
  - source_matchers: [alertname = ParallaxOpenWarning, reason = agent_stalls]
    target_matchers: [alertname = ParallaxAgentWithoutVote, fault = lag]
    equal: [job, agent]
  - source_matchers: [alertname = ParallaxOpenWarning, reason = agent_locked]
    target_matchers: [alertname = ParallaxAgentSilent]
    equal: [job, agent]
  # While the store rejects writes, agents buffer their results, so their spools are expected to fill.
  - source_matchers: [alertname = ParallaxStoreRefuses]
    target_matchers: [alertname = ParallaxAgentSpool]
    equal: [job]
  - source_matchers: [alertname = ParallaxStoreRefuses]
    target_matchers: [alertname = ParallaxCoordinatorLag]
    equal: [job]
  # A database outage affects every shard, the leader and every replica, and should page only once.
  - source_matchers: [alertname = ParallaxShardsUnowned]
    target_matchers: ["alertname =~ 'Parallax(NoLeader|ReplicaWithoutLease|StoreRefuses)'"]
    equal: [job]

receivers:
  - name: pager
    webhook_configs:
      - url: http://127.0.0.1:9099/pager
  - name: chat
    webhook_configs:
      - url: http://127.0.0.1:9099/chat
  - name: tickets
    webhook_configs:
      - url: http://127.0.0.1:9099/tickets
